//! The syntax tree of a parsed template.

use serde_json::Value;

/// A piece of literal text, an action or a control structure.
#[derive(Clone, Debug)]
pub(crate) enum Node {
    Text(String),
    Action(Pipe),
    If(Branch),
    With(Branch),
    Range(Branch),
    /// `{{template "name" pipe}}`.
    Call {
        offset: usize,
        name: String,
        pipe: Option<Pipe>,
    },
    Break,
    Continue,
}

/// `{{if pipe}} body {{else}} else_body {{end}}`; `range` and `with` have the same form.
#[derive(Clone, Debug)]
pub(crate) struct Branch {
    pub(crate) offset: usize,
    pub(crate) pipe: Pipe,
    pub(crate) body: Vec<Node>,
    pub(crate) else_body: Vec<Node>,
}

/// `$a, $b := command | command`.
#[derive(Clone, Debug)]
pub(crate) struct Pipe {
    pub(crate) offset: usize,
    /// The pipeline as written, for reporting missing values.
    pub(crate) source: String,
    /// Names of the declared or assigned variables, with the `$`.
    pub(crate) variables: Vec<String>,
    /// True for `=`, false for `:=`.
    pub(crate) is_assignment: bool,
    pub(crate) commands: Vec<Command>,
}

/// A function or a value, and its arguments.
#[derive(Clone, Debug)]
pub(crate) struct Command {
    pub(crate) first: Operand,
    pub(crate) arguments: Vec<Operand>,
}

/// One word of a command.
#[derive(Clone, Debug)]
pub(crate) struct Operand {
    pub(crate) offset: usize,
    pub(crate) term: Term,
}

#[derive(Clone, Debug)]
pub(crate) enum Term {
    Dot,
    Nil,
    Literal(Value),
    /// `.a.b`.
    Field(Vec<String>),
    /// `$x.a.b`.
    Variable(String, Vec<String>),
    Function(String),
    /// `( … )`.
    Parenthesised(Box<Pipe>),
    /// `( … ).a.b`.
    Chain(Box<Operand>, Vec<String>),
}
