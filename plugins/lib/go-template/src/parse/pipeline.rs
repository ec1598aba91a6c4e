//! Parses pipelines: declarations, commands and their operands.

use serde_json::Value;

use super::{KEYWORDS, Parser};
use crate::ast::{Command, Operand, Pipe, Term};
use crate::error::OffsetError;
use crate::lex::TokenKind;
use crate::{builtins, literal};

/// Returns true for `env .name` and `printf "X_%s" .a | env`, but not for `env "HOME"`.
fn reads_computed_env_name(commands: &[Command]) -> bool {
    let is_literal = |operand: &Operand| matches!(operand.term, Term::Literal(_));
    let mut previous = None;
    commands.iter().any(|command| {
        let piped = previous.replace(&command.first);
        let reads_env = matches!(&command.first.term, Term::Function(name) if ["env", "expandenv"].contains(&&**name));
        reads_env && !command.arguments.last().or(piped).is_some_and(is_literal)
    })
}

impl Parser<'_> {
    pub(super) fn pipe(
        &mut self,
        context: &'static str,
        end: TokenKind,
    ) -> Result<Pipe, OffsetError> {
        let offset = self.peek_non_space().offset;
        let mut pipe = Pipe {
            offset,
            source: String::new(),
            variables: Vec::new(),
            is_assignment: false,
            commands: Vec::new(),
        };
        self.declarations(&mut pipe, context)?;
        loop {
            let token = self.peek_non_space();
            if token.kind == end {
                self.next();
                let source = self.text.get(offset..token.offset).unwrap_or_default();
                pipe.source = source.trim().to_owned();
                break;
            }
            if pipe.commands.len() > 1_000 {
                return Err(OffsetError::new(
                    token.offset,
                    "pipeline exceeds the limit of 1000 commands",
                ));
            }
            let command = self.command(context)?;
            let executable =
                !matches!(command.first.term, Term::Literal(_) | Term::Dot | Term::Nil);
            if !pipe.commands.is_empty() && !executable {
                let stage = pipe.commands.len() + 1;
                let message = format!("non executable command in pipeline stage {stage}");
                return Err(OffsetError::new(command.first.offset, message));
            }
            pipe.commands.push(command);
        }
        if pipe.commands.is_empty() {
            return Err(OffsetError::new(
                offset,
                format!("missing value for {context}"),
            ));
        }
        if reads_computed_env_name(&pipe.commands) {
            self.computed_env_names.push((offset, pipe.source.clone()));
        }
        Ok(pipe)
    }

    /// Parses `$x :=` or `$x =`; in a `range`, also `$i, $v :=`.
    fn declarations(&mut self, pipe: &mut Pipe, context: &str) -> Result<(), OffsetError> {
        while self.peek_non_space().kind == TokenKind::Variable {
            let variable = self.peek();
            let spaces = (1..)
                .take_while(|ahead| self.peek_nth(*ahead).kind == TokenKind::Space)
                .count();
            let after = self.peek_nth(1 + spaces);
            let is_last_variable = match after.kind {
                TokenKind::Assign | TokenKind::Declare => true,
                TokenKind::Comma => false,
                _ => return Ok(()),
            };
            self.position += spaces + 2;
            if !is_last_variable && (context != "range" || !pipe.variables.is_empty()) {
                let message = format!("too many declarations in {context}");
                return Err(OffsetError::new(after.offset, message));
            }
            pipe.variables.push(variable.text.to_owned());
            if after.kind == TokenKind::Assign {
                pipe.is_assignment = true;
                for name in &pipe.variables {
                    self.check_variable_defined(variable.offset, name)?;
                }
            }
            if is_last_variable {
                self.variables.extend(pipe.variables.iter().cloned());
                return Ok(());
            }
            let next = self.peek_non_space();
            if next.kind != TokenKind::Variable {
                return Err(OffsetError::new(
                    next.offset,
                    "range can only initialize variables",
                ));
            }
        }
        Ok(())
    }

    fn check_variable_defined(&self, offset: usize, name: &str) -> Result<(), OffsetError> {
        if self.variables.iter().any(|variable| variable == name) {
            return Ok(());
        }
        Err(OffsetError::new(
            offset,
            format!("undefined variable {name:?}"),
        ))
    }

    fn command(&mut self, context: &str) -> Result<Command, OffsetError> {
        let mut operands = Vec::new();
        loop {
            let word = self.peek_non_space();
            if matches!(
                word.kind,
                TokenKind::Close | TokenKind::CloseParenthesis | TokenKind::Pipe
            ) && !operands.is_empty()
            {
                break;
            }
            operands.push(self.operand(context)?);
            let token = self.peek();
            match token.kind {
                TokenKind::Space
                | TokenKind::Close
                | TokenKind::CloseParenthesis
                | TokenKind::Pipe => {}
                _ => return Err(Self::unexpected(token, "operand")),
            }
        }
        let token = self.peek();
        if token.kind == TokenKind::Pipe {
            self.next();
        }
        let mut operands = operands.into_iter();
        let Some(first) = operands.next() else {
            return Err(OffsetError::new(token.offset, "empty command"));
        };
        Ok(Command {
            first,
            arguments: operands.collect(),
        })
    }

    fn operand(&mut self, context: &str) -> Result<Operand, OffsetError> {
        let token = self.next();
        let offset = token.offset;
        let error_here = |message: String| OffsetError::new(offset, message);
        let term = match token.kind {
            TokenKind::Identifier => match token.text {
                "true" => Term::Literal(Value::Bool(true)),
                "false" => Term::Literal(Value::Bool(false)),
                "nil" => Term::Nil,
                keyword if KEYWORDS.contains(&keyword) => {
                    return Err(Self::unexpected(token, context));
                }
                name => {
                    self.check_function_defined(offset, name)?;
                    Term::Function(name.to_owned())
                }
            },
            TokenKind::Dot => Term::Dot,
            TokenKind::Variable => {
                self.check_variable_defined(offset, token.text)?;
                Term::Variable(token.text.to_owned(), Vec::new())
            }
            TokenKind::Field => {
                let key = token.text[1..].to_owned();
                self.field_names.insert(key.clone());
                Term::Field(vec![key])
            }
            TokenKind::Number => Term::Literal(literal::number(token.text).map_err(error_here)?),
            TokenKind::Character => {
                Term::Literal(literal::character(token.text).map_err(error_here)?.into())
            }
            TokenKind::Quoted => {
                self.string_literal(literal::quoted(token.text).map_err(error_here)?)
            }
            TokenKind::Raw => self.string_literal(literal::raw(token.text)),
            TokenKind::OpenParenthesis => {
                self.enter(offset)?;
                let pipe = self.pipe("parenthesized pipeline", TokenKind::CloseParenthesis)?;
                self.depth -= 1;
                Term::Parenthesised(Box::new(pipe))
            }
            _ => return Err(Self::unexpected(token, context)),
        };
        let mut fields = Vec::new();
        while self.peek().kind == TokenKind::Field {
            fields.push(self.next().text[1..].to_owned());
        }
        let Some(first) = fields.first() else {
            return Ok(Operand { offset, term });
        };
        if matches!(&term, Term::Variable(name, _) if name == "$") {
            self.field_names.insert(first.clone());
        }
        let term = match term {
            Term::Field(mut path) => {
                path.extend(fields);
                Term::Field(path)
            }
            Term::Variable(name, _) => Term::Variable(name, fields),
            Term::Literal(_) | Term::Dot | Term::Nil => {
                let message = format!("unexpected . after term {:?}", token.text);
                return Err(OffsetError::new(offset, message));
            }
            other => Term::Chain(
                Box::new(Operand {
                    offset,
                    term: other,
                }),
                fields,
            ),
        };
        Ok(Operand { offset, term })
    }

    fn string_literal(&mut self, text: String) -> Term {
        self.string_literals.insert(text.clone());
        Term::Literal(text.into())
    }

    fn check_function_defined(&self, offset: usize, name: &str) -> Result<(), OffsetError> {
        if self.functions.get(name).is_some() || builtins::is_builtin(name) {
            return Ok(());
        }
        let message = match (name, self.functions.unsupported_reason(name)) {
            ("call" | "js", _) => format!("function {name:?} of Go's templates is not supported"),
            (_, Some(reason)) => format!("function {name:?} is not supported: {reason}"),
            _ => format!("function {name:?} not defined"),
        };
        Err(OffsetError::new(offset, message))
    }
}
