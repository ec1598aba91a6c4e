//! Builds a syntax tree from tokens, following the grammar of Go's `text/template/parse`.

mod pipeline;

use std::collections::{BTreeMap, BTreeSet};

use crate::ast::{Branch, Node};
use crate::error::Located;
use crate::functions::Functions;
use crate::lex::{Kind, Token, lex};
use crate::literal;

/// Maximum nesting depth of blocks and parentheses.
const MAX_DEPTH: usize = 100;

const KEYWORDS: [&str; 10] = [
    "block", "break", "continue", "define", "else", "end", "if", "range", "template", "with",
];

pub(crate) struct Parsed {
    pub(crate) root: Vec<Node>,
    pub(crate) defined: BTreeMap<String, Vec<Node>>,
    /// Names of the fields that are read from `.` and `$`.
    pub(crate) keys: BTreeSet<String>,
    /// All string literals.
    pub(crate) texts: BTreeSet<String>,
    /// Byte offset and source text of each call that reads an environment variable whose name is not a literal.
    pub(crate) computed: Vec<(usize, String)>,
}

/// The keyword that terminated a list of nodes.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Ending {
    End,
    Else,
    /// An `else` followed by an `if`, which has not been consumed yet.
    ElseIf,
    ElseWith,
}

pub(crate) fn parse(name: &str, text: &str, functions: &Functions) -> Result<Parsed, Located> {
    let mut parser = Parser {
        text,
        tokens: lex(text)?,
        at: 0,
        functions,
        variables: vec!["$".to_owned()],
        range_depth: 0,
        depth: 0,
        defined: BTreeMap::new(),
        keys: BTreeSet::new(),
        texts: BTreeSet::new(),
        computed: Vec::new(),
    };
    let mut root = Vec::new();
    while parser.peek().kind != Kind::End {
        if parser.define()? {
            continue;
        }
        match parser.node()? {
            Step::Node(node) => root.push(node),
            Step::Ending(at, ending) => {
                let word = if ending == Ending::End { "end" } else { "else" };
                return Err(Located::new(at, format!("unexpected {{{{{word}}}}}")));
            }
        }
    }
    // A template may define a block with its own name, and call it.
    if parser.defined.contains_key(name) {
        parser.add_definition(0, name.to_owned(), root.clone())?;
        root = parser.defined.get(name).cloned().unwrap_or_default();
    } else if calls(&root, name) {
        parser.defined.insert(name.to_owned(), root.clone());
    }
    Ok(Parsed {
        root,
        defined: parser.defined,
        keys: parser.keys,
        texts: parser.texts,
        computed: parser.computed,
    })
}

/// Returns true if `nodes` contain a direct call of the block `name`.
fn calls(nodes: &[Node], name: &str) -> bool {
    nodes.iter().any(|node| match node {
        Node::Call { name: called, .. } => called == name,
        Node::If(branch) | Node::With(branch) | Node::Range(branch) => {
            calls(&branch.body, name) || calls(&branch.otherwise, name)
        }
        _ => false,
    })
}

enum Step {
    Node(Node),
    Ending(usize, Ending),
}

struct Parser<'t> {
    text: &'t str,
    tokens: Vec<Token<'t>>,
    at: usize,
    functions: &'t Functions,
    /// Variables in scope, with the `$`.
    variables: Vec<String>,
    range_depth: usize,
    depth: usize,
    defined: BTreeMap<String, Vec<Node>>,
    keys: BTreeSet<String>,
    texts: BTreeSet<String>,
    computed: Vec<(usize, String)>,
}

impl<'t> Parser<'t> {
    /// Returns the token `ahead` positions after the current one, or the end token.
    fn look(&self, ahead: usize) -> Token<'t> {
        let end = Token {
            kind: Kind::End,
            at: self.text.len(),
            text: "",
        };
        self.tokens.get(self.at + ahead).copied().unwrap_or(end)
    }

    fn peek(&self) -> Token<'t> {
        self.look(0)
    }

    fn next(&mut self) -> Token<'t> {
        let token = self.peek();
        self.at += 1;
        token
    }

    fn skip_spaces(&mut self) {
        while self.peek().kind == Kind::Space {
            self.at += 1;
        }
    }

    fn peek_word(&mut self) -> Token<'t> {
        self.skip_spaces();
        self.peek()
    }

    fn next_word(&mut self) -> Token<'t> {
        self.skip_spaces();
        self.next()
    }

    fn unexpected(token: Token<'_>, context: &str) -> Located {
        let what = match token.kind {
            Kind::End => "end of the template".to_owned(),
            _ => format!("{:?}", token.text),
        };
        Located::new(token.at, format!("unexpected {what} in {context}"))
    }

    fn expect_close(&mut self, context: &str) -> Result<(), Located> {
        let token = self.next_word();
        if token.kind == Kind::Close {
            return Ok(());
        }
        Err(Self::unexpected(token, context))
    }

    fn enter(&mut self, at: usize) -> Result<(), Located> {
        self.depth += 1;
        if self.depth > MAX_DEPTH {
            return Err(Located::new(
                at,
                format!("nested deeper than {MAX_DEPTH} levels"),
            ));
        }
        Ok(())
    }

    /// Reads `{{define "name"}} … {{end}}`, which is allowed only at the top level.
    fn define(&mut self) -> Result<bool, Located> {
        let start = self.at;
        if self.next().kind == Kind::Open {
            let word = self.next_word();
            if word.kind == Kind::Identifier && word.text == "define" {
                let (at, name) = self.template_name("define clause")?;
                self.expect_close("define clause")?;
                let body = self.own_scope("define clause")?;
                self.add_definition(at, name, body)?;
                return Ok(true);
            }
        }
        self.at = start;
        Ok(false)
    }

    /// Parses the body of a `define` or `block`, in which only the variable `$` is visible.
    fn own_scope(&mut self, context: &str) -> Result<Vec<Node>, Located> {
        let variables = std::mem::replace(&mut self.variables, vec!["$".to_owned()]);
        let range_depth = std::mem::take(&mut self.range_depth);
        let (body, at, ending) = self.list(context)?;
        if ending != Ending::End {
            return Err(Located::new(
                at,
                format!("unexpected {{{{else}}}} in {context}"),
            ));
        }
        self.variables = variables;
        self.range_depth = range_depth;
        Ok(body)
    }

    fn add_definition(&mut self, at: usize, name: String, body: Vec<Node>) -> Result<(), Located> {
        let empty = |nodes: &[Node]| {
            nodes
                .iter()
                .all(|node| matches!(node, Node::Text(text) if text.trim().is_empty()))
        };
        match self.defined.get(&name) {
            Some(old) if !empty(old) && !empty(&body) => {
                let message = format!("multiple definition of template {name:?}");
                Err(Located::new(at, message))
            }
            // An empty definition does not replace an existing one.
            Some(_) if empty(&body) => Ok(()),
            _ => {
                self.defined.insert(name, body);
                Ok(())
            }
        }
    }

    /// Parses nodes up to an `end` or `else`. Also returns the offset of that keyword.
    fn list(&mut self, context: &str) -> Result<(Vec<Node>, usize, Ending), Located> {
        self.enter(self.peek().at)?;
        let mut nodes = Vec::new();
        loop {
            if self.peek().kind == Kind::End {
                let message =
                    format!("unexpected end of the template in {context}: {{{{end}}}} is missing");
                return Err(Located::new(self.text.len(), message));
            }
            match self.node()? {
                Step::Node(node) => nodes.push(node),
                Step::Ending(at, ending) => {
                    self.depth -= 1;
                    return Ok((nodes, at, ending));
                }
            }
        }
    }

    fn node(&mut self) -> Result<Step, Located> {
        let token = self.next();
        match token.kind {
            Kind::Text => Ok(Step::Node(Node::Text(token.text.to_owned()))),
            Kind::Open => self.action(token.at),
            _ => Err(Self::unexpected(token, "template")),
        }
    }

    fn action(&mut self, open: usize) -> Result<Step, Located> {
        let word = self.peek_word();
        if word.kind != Kind::Identifier || !KEYWORDS.contains(&word.text) {
            let pipe = self.pipe("command", Kind::Close)?;
            return Ok(Step::Node(Node::Action(pipe)));
        }
        self.next();
        let node = match word.text {
            "end" => {
                self.expect_close("end")?;
                return Ok(Step::Ending(open, Ending::End));
            }
            "else" => {
                let next = self.peek_word();
                let ending = match (next.kind, next.text) {
                    (Kind::Identifier, "if") => Ending::ElseIf,
                    (Kind::Identifier, "with") => Ending::ElseWith,
                    _ => {
                        self.expect_close("else")?;
                        Ending::Else
                    }
                };
                return Ok(Step::Ending(open, ending));
            }
            "break" | "continue" => {
                let context = format!("{{{{{}}}}}", word.text);
                self.expect_close(&context)?;
                if self.range_depth == 0 {
                    return Err(Located::new(
                        word.at,
                        format!("{context} outside {{{{range}}}}"),
                    ));
                }
                if word.text == "break" {
                    Node::Break
                } else {
                    Node::Continue
                }
            }
            "if" => Node::If(self.branch("if", word.at)?),
            "with" => Node::With(self.branch("with", word.at)?),
            "range" => Node::Range(self.branch("range", word.at)?),
            "template" => {
                let (at, name) = self.template_name("template clause")?;
                let pipe = if self.peek_word().kind == Kind::Close {
                    self.next();
                    None
                } else {
                    Some(self.pipe("template clause", Kind::Close)?)
                };
                Node::Call { at, name, pipe }
            }
            "block" => {
                let (at, name) = self.template_name("block clause")?;
                let pipe = Some(self.pipe("block clause", Kind::Close)?);
                let body = self.own_scope("block clause")?;
                self.add_definition(at, name.clone(), body)?;
                Node::Call { at, name, pipe }
            }
            _ => {
                let message = format!(
                    "{{{{{}}}}} is only allowed at the top level of a template",
                    word.text
                );
                return Err(Located::new(word.at, message));
            }
        };
        Ok(Step::Node(node))
    }

    fn template_name(&mut self, context: &str) -> Result<(usize, String), Located> {
        let token = self.next_word();
        match token.kind {
            Kind::Quoted => literal::quoted(token.text)
                .map(|name| (token.at, name))
                .map_err(|message| Located::new(token.at, message)),
            Kind::Raw => Ok((token.at, literal::raw(token.text))),
            _ => Err(Self::unexpected(token, context)),
        }
    }

    /// Parses `pipe}} body {{else}} else_body {{end}}`. An `else if` becomes a branch inside `else_body`, and shares
    /// the same `end`.
    fn branch(&mut self, context: &'static str, at: usize) -> Result<Branch, Located> {
        self.enter(at)?;
        let scope = self.variables.len();
        let pipe = self.pipe(context, Kind::Close)?;
        self.range_depth += usize::from(context == "range");
        let (body, ended, ending) = self.list(context)?;
        self.range_depth -= usize::from(context == "range");
        let otherwise = match ending {
            Ending::End => Vec::new(),
            Ending::ElseIf if context == "if" => {
                let word = self.next_word();
                vec![Node::If(self.branch("if", word.at)?)]
            }
            Ending::ElseWith if context == "with" => {
                let word = self.next_word();
                vec![Node::With(self.branch("with", word.at)?)]
            }
            Ending::ElseIf | Ending::ElseWith => {
                let message = format!("{{{{else {}}}}} in {context}", self.peek_word().text);
                return Err(Located::new(ended, format!("unexpected {message}")));
            }
            Ending::Else => {
                let (otherwise, at, ending) = self.list(context)?;
                if ending != Ending::End {
                    return Err(Located::new(at, "expected {{end}}, found another {{else}}"));
                }
                otherwise
            }
        };
        self.variables.truncate(scope);
        self.depth -= 1;
        Ok(Branch {
            at,
            pipe,
            body,
            otherwise,
        })
    }
}
