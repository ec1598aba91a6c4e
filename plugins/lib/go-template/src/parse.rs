//! Builds a syntax tree from tokens, following the grammar of Go's `text/template/parse`.

mod pipeline;

use std::collections::{BTreeMap, BTreeSet};

use crate::ast::{Branch, Node};
use crate::error::OffsetError;
use crate::functions::Functions;
use crate::lex::{Token, TokenKind, lex};
use crate::literal;

/// Maximum nesting depth of blocks and parentheses.
const MAX_DEPTH: usize = 100;

const KEYWORDS: [&str; 10] = [
    "block", "break", "continue", "define", "else", "end", "if", "range", "template", "with",
];

pub(crate) struct ParsedSource {
    pub(crate) root: Vec<Node>,
    pub(crate) definitions: BTreeMap<String, Vec<Node>>,
    /// Names of the fields that are read from `.` and `$`.
    pub(crate) field_names: BTreeSet<String>,
    /// All string literals.
    pub(crate) string_literals: BTreeSet<String>,
    /// Byte offset and source text of each call that reads an environment variable whose name is not a literal.
    pub(crate) computed_env_names: Vec<(usize, String)>,
}

/// The keyword that terminated a list of nodes.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Terminator {
    End,
    Else,
    /// An `else` followed by an `if`, which has not been consumed yet.
    ElseIf,
    ElseWith,
}

pub(crate) fn parse(
    name: &str,
    text: &str,
    functions: &Functions,
) -> Result<ParsedSource, OffsetError> {
    let mut parser = Parser {
        text,
        tokens: lex(text)?,
        position: 0,
        functions,
        variables: vec!["$".to_owned()],
        range_depth: 0,
        depth: 0,
        definitions: BTreeMap::new(),
        field_names: BTreeSet::new(),
        string_literals: BTreeSet::new(),
        computed_env_names: Vec::new(),
    };
    let mut root = Vec::new();
    while parser.peek().kind != TokenKind::End {
        if parser.define()? {
            continue;
        }
        match parser.node()? {
            NodeOrTerminator::Node(node) => root.push(node),
            NodeOrTerminator::Terminator(offset, terminator) => {
                let keyword = if terminator == Terminator::End {
                    "end"
                } else {
                    "else"
                };
                return Err(OffsetError::new(
                    offset,
                    format!("unexpected {{{{{keyword}}}}}"),
                ));
            }
        }
    }
    // A template may define a block with its own name, and call it.
    if parser.definitions.contains_key(name) {
        parser.add_definition(0, name.to_owned(), root.clone())?;
        root = parser.definitions.get(name).cloned().unwrap_or_default();
    } else if calls_template(&root, name) {
        parser.definitions.insert(name.to_owned(), root.clone());
    }
    Ok(ParsedSource {
        root,
        definitions: parser.definitions,
        field_names: parser.field_names,
        string_literals: parser.string_literals,
        computed_env_names: parser.computed_env_names,
    })
}

/// Returns true if `nodes` contain a direct call of the block `name`.
fn calls_template(nodes: &[Node], name: &str) -> bool {
    nodes.iter().any(|node| match node {
        Node::Call { name: called, .. } => called == name,
        Node::If(branch) | Node::With(branch) | Node::Range(branch) => {
            calls_template(&branch.body, name) || calls_template(&branch.else_body, name)
        }
        _ => false,
    })
}

enum NodeOrTerminator {
    Node(Node),
    Terminator(usize, Terminator),
}

struct Parser<'t> {
    text: &'t str,
    tokens: Vec<Token<'t>>,
    position: usize,
    functions: &'t Functions,
    /// Variables in scope, with the `$`.
    variables: Vec<String>,
    range_depth: usize,
    depth: usize,
    definitions: BTreeMap<String, Vec<Node>>,
    field_names: BTreeSet<String>,
    string_literals: BTreeSet<String>,
    computed_env_names: Vec<(usize, String)>,
}

impl<'t> Parser<'t> {
    /// Returns the token `ahead` positions after the current one, or the end token.
    fn peek_nth(&self, ahead: usize) -> Token<'t> {
        let end = Token {
            kind: TokenKind::End,
            offset: self.text.len(),
            text: "",
        };
        self.tokens
            .get(self.position + ahead)
            .copied()
            .unwrap_or(end)
    }

    fn peek(&self) -> Token<'t> {
        self.peek_nth(0)
    }

    fn next(&mut self) -> Token<'t> {
        let token = self.peek();
        self.position += 1;
        token
    }

    fn skip_spaces(&mut self) {
        while self.peek().kind == TokenKind::Space {
            self.position += 1;
        }
    }

    fn peek_non_space(&mut self) -> Token<'t> {
        self.skip_spaces();
        self.peek()
    }

    fn next_non_space(&mut self) -> Token<'t> {
        self.skip_spaces();
        self.next()
    }

    fn unexpected(token: Token<'_>, context: &str) -> OffsetError {
        let description = match token.kind {
            TokenKind::End => "end of the template".to_owned(),
            _ => format!("{:?}", token.text),
        };
        OffsetError::new(
            token.offset,
            format!("unexpected {description} in {context}"),
        )
    }

    fn expect_close(&mut self, context: &str) -> Result<(), OffsetError> {
        let token = self.next_non_space();
        if token.kind == TokenKind::Close {
            return Ok(());
        }
        Err(Self::unexpected(token, context))
    }

    fn enter(&mut self, offset: usize) -> Result<(), OffsetError> {
        self.depth += 1;
        if self.depth > MAX_DEPTH {
            return Err(OffsetError::new(
                offset,
                format!("template is nested deeper than {MAX_DEPTH} levels"),
            ));
        }
        Ok(())
    }

    /// Reads `{{define "name"}} … {{end}}`, which is allowed only at the top level.
    fn define(&mut self) -> Result<bool, OffsetError> {
        let start = self.position;
        if self.next().kind == TokenKind::Open {
            let word = self.next_non_space();
            if word.kind == TokenKind::Identifier && word.text == "define" {
                let (offset, name) = self.template_name("define clause")?;
                self.expect_close("define clause")?;
                let body = self.definition_body("define clause")?;
                self.add_definition(offset, name, body)?;
                return Ok(true);
            }
        }
        self.position = start;
        Ok(false)
    }

    /// Parses the body of a `define` or `block`, in which only the variable `$` is visible.
    fn definition_body(&mut self, context: &str) -> Result<Vec<Node>, OffsetError> {
        let variables = std::mem::replace(&mut self.variables, vec!["$".to_owned()]);
        let range_depth = std::mem::take(&mut self.range_depth);
        let (body, offset, terminator) = self.list(context)?;
        if terminator != Terminator::End {
            return Err(OffsetError::new(
                offset,
                format!("unexpected {{{{else}}}} in {context}"),
            ));
        }
        self.variables = variables;
        self.range_depth = range_depth;
        Ok(body)
    }

    fn add_definition(
        &mut self,
        offset: usize,
        name: String,
        body: Vec<Node>,
    ) -> Result<(), OffsetError> {
        let is_empty = |nodes: &[Node]| {
            nodes
                .iter()
                .all(|node| matches!(node, Node::Text(text) if text.trim().is_empty()))
        };
        match self.definitions.get(&name) {
            Some(old) if !is_empty(old) && !is_empty(&body) => {
                let message = format!("multiple definition of template {name:?}");
                Err(OffsetError::new(offset, message))
            }
            // An empty definition does not replace an existing one.
            Some(_) if is_empty(&body) => Ok(()),
            _ => {
                self.definitions.insert(name, body);
                Ok(())
            }
        }
    }

    /// Parses nodes up to an `end` or `else`. Also returns the offset of that keyword.
    fn list(&mut self, context: &str) -> Result<(Vec<Node>, usize, Terminator), OffsetError> {
        self.enter(self.peek().offset)?;
        let mut nodes = Vec::new();
        loop {
            if self.peek().kind == TokenKind::End {
                let message =
                    format!("unexpected end of the template in {context}: {{{{end}}}} is missing");
                return Err(OffsetError::new(self.text.len(), message));
            }
            match self.node()? {
                NodeOrTerminator::Node(node) => nodes.push(node),
                NodeOrTerminator::Terminator(offset, terminator) => {
                    self.depth -= 1;
                    return Ok((nodes, offset, terminator));
                }
            }
        }
    }

    fn node(&mut self) -> Result<NodeOrTerminator, OffsetError> {
        let token = self.next();
        match token.kind {
            TokenKind::Text => Ok(NodeOrTerminator::Node(Node::Text(token.text.to_owned()))),
            TokenKind::Open => self.action(token.offset),
            _ => Err(Self::unexpected(token, "template")),
        }
    }

    fn action(&mut self, open: usize) -> Result<NodeOrTerminator, OffsetError> {
        let word = self.peek_non_space();
        if word.kind != TokenKind::Identifier || !KEYWORDS.contains(&word.text) {
            let pipe = self.pipe("command", TokenKind::Close)?;
            return Ok(NodeOrTerminator::Node(Node::Action(pipe)));
        }
        self.next();
        let node = match word.text {
            "end" => {
                self.expect_close("end")?;
                return Ok(NodeOrTerminator::Terminator(open, Terminator::End));
            }
            "else" => {
                let next = self.peek_non_space();
                let terminator = match (next.kind, next.text) {
                    (TokenKind::Identifier, "if") => Terminator::ElseIf,
                    (TokenKind::Identifier, "with") => Terminator::ElseWith,
                    _ => {
                        self.expect_close("else")?;
                        Terminator::Else
                    }
                };
                return Ok(NodeOrTerminator::Terminator(open, terminator));
            }
            "break" | "continue" => {
                let context = format!("{{{{{}}}}}", word.text);
                self.expect_close(&context)?;
                if self.range_depth == 0 {
                    return Err(OffsetError::new(
                        word.offset,
                        format!("{context} outside {{{{range}}}}"),
                    ));
                }
                if word.text == "break" {
                    Node::Break
                } else {
                    Node::Continue
                }
            }
            "if" => Node::If(self.branch("if", word.offset)?),
            "with" => Node::With(self.branch("with", word.offset)?),
            "range" => Node::Range(self.branch("range", word.offset)?),
            "template" => {
                let (offset, name) = self.template_name("template clause")?;
                let pipe = if self.peek_non_space().kind == TokenKind::Close {
                    self.next();
                    None
                } else {
                    Some(self.pipe("template clause", TokenKind::Close)?)
                };
                Node::Call { offset, name, pipe }
            }
            "block" => {
                let (offset, name) = self.template_name("block clause")?;
                let pipe = Some(self.pipe("block clause", TokenKind::Close)?);
                let body = self.definition_body("block clause")?;
                self.add_definition(offset, name.clone(), body)?;
                Node::Call { offset, name, pipe }
            }
            _ => {
                let message = format!(
                    "{{{{{}}}}} is only allowed at the top level of a template",
                    word.text
                );
                return Err(OffsetError::new(word.offset, message));
            }
        };
        Ok(NodeOrTerminator::Node(node))
    }

    fn template_name(&mut self, context: &str) -> Result<(usize, String), OffsetError> {
        let token = self.next_non_space();
        match token.kind {
            TokenKind::Quoted => literal::quoted(token.text)
                .map(|name| (token.offset, name))
                .map_err(|message| OffsetError::new(token.offset, message)),
            TokenKind::Raw => Ok((token.offset, literal::raw(token.text))),
            _ => Err(Self::unexpected(token, context)),
        }
    }

    /// Parses `pipe}} body {{else}} else_body {{end}}`. An `else if` becomes a branch inside `else_body`, and shares
    /// the same `end`.
    fn branch(&mut self, context: &'static str, offset: usize) -> Result<Branch, OffsetError> {
        self.enter(offset)?;
        let scope = self.variables.len();
        let pipe = self.pipe(context, TokenKind::Close)?;
        self.range_depth += usize::from(context == "range");
        let (body, end_offset, terminator) = self.list(context)?;
        self.range_depth -= usize::from(context == "range");
        let else_body = match terminator {
            Terminator::End => Vec::new(),
            Terminator::ElseIf if context == "if" => {
                let word = self.next_non_space();
                vec![Node::If(self.branch("if", word.offset)?)]
            }
            Terminator::ElseWith if context == "with" => {
                let word = self.next_non_space();
                vec![Node::With(self.branch("with", word.offset)?)]
            }
            Terminator::ElseIf | Terminator::ElseWith => {
                let message = format!("{{{{else {}}}}} in {context}", self.peek_non_space().text);
                return Err(OffsetError::new(
                    end_offset,
                    format!("unexpected {message}"),
                ));
            }
            Terminator::Else => {
                let (else_body, offset, terminator) = self.list(context)?;
                if terminator != Terminator::End {
                    return Err(OffsetError::new(
                        offset,
                        "expected {{end}}, found another {{else}}",
                    ));
                }
                else_body
            }
        };
        self.variables.truncate(scope);
        self.depth -= 1;
        Ok(Branch {
            offset,
            pipe,
            body,
            else_body,
        })
    }
}
