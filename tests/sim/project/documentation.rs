//! Checks that the commands in the documentation work, and that its links resolve. `tests/README.md` has the
//! conventions that pages follow.

mod commands;
mod conclusion;
mod generated_blocks;
mod links;
mod page_parser;
mod screenshot;
mod shell_session;
