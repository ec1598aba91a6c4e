//! Splits a template into tokens, and applies Go's trim markers.

use crate::error::OffsetError;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum TokenKind {
    Text,
    /// `{{`.
    Open,
    /// `}}`.
    Close,
    Space,
    Assign,
    Declare,
    Pipe,
    Comma,
    OpenParenthesis,
    CloseParenthesis,
    Quoted,
    Raw,
    Character,
    Number,
    /// `$` or `$name`.
    Variable,
    Dot,
    /// `.name`.
    Field,
    Identifier,
    End,
}

#[derive(Clone, Copy, Debug)]
pub(crate) struct Token<'t> {
    pub(crate) kind: TokenKind,
    pub(crate) offset: usize,
    pub(crate) text: &'t str,
}

const OPEN: &str = "{{";
const CLOSE: &str = "}}";

struct Lexer<'t> {
    text: &'t str,
    position: usize,
    tokens: Vec<Token<'t>>,
}

/// Tokenises `text`. The last token is always [`TokenKind::End`].
pub(crate) fn lex(text: &str) -> Result<Vec<Token<'_>>, OffsetError> {
    let mut lexer = Lexer {
        text,
        position: 0,
        tokens: Vec::new(),
    };
    let mut trim = false;
    while lexer.text_until_action(trim)? {
        trim = lexer.action()?;
    }
    lexer.emit(TokenKind::End, lexer.position);
    Ok(lexer.tokens)
}

fn is_space(character: char) -> bool {
    matches!(character, ' ' | '\t' | '\r' | '\n')
}

fn is_word_char(character: char) -> bool {
    character == '_' || character.is_alphanumeric()
}

/// Returns true if `rest`, the text after `{{`, starts with the trim marker `- `, which removes preceding whitespace.
fn has_left_trim_marker(rest: &str) -> bool {
    rest.strip_prefix('-')
        .is_some_and(|rest| rest.starts_with(is_space))
}

/// If `rest` starts with a closing delimiter, returns its length and whether it trims the following whitespace.
fn closing_delimiter(rest: &str) -> Option<(usize, bool)> {
    if rest.starts_with(CLOSE) {
        return Some((CLOSE.len(), false));
    }
    let trimmed = rest
        .strip_prefix(is_space)
        .and_then(|rest| rest.strip_prefix('-'))
        .is_some_and(|rest| rest.starts_with(CLOSE));
    trimmed.then_some((2 + CLOSE.len(), true))
}

impl<'t> Lexer<'t> {
    fn rest(&self) -> &'t str {
        self.text.get(self.position..).unwrap_or_default()
    }

    fn peek(&self) -> Option<char> {
        self.rest().chars().next()
    }

    fn next(&mut self) -> Option<char> {
        let character = self.peek()?;
        self.position += character.len_utf8();
        Some(character)
    }

    fn emit(&mut self, kind: TokenKind, start: usize) {
        self.tokens.push(Token {
            kind,
            offset: start,
            text: self.text.get(start..self.position).unwrap_or_default(),
        });
    }

    /// Emits the literal text up to the next action. Returns false at the end of the template.
    fn text_until_action(&mut self, mut trim: bool) -> Result<bool, OffsetError> {
        loop {
            if trim {
                self.position += self.rest().len() - self.rest().trim_start_matches(is_space).len();
            }
            let start = self.position;
            let Some(length) = self.rest().find(OPEN) else {
                self.position = self.text.len();
                if self.position > start {
                    self.emit(TokenKind::Text, start);
                }
                return Ok(false);
            };
            let open = start + length;
            let after = self.text.get(open + OPEN.len()..).unwrap_or_default();
            let trims = has_left_trim_marker(after);
            let text = &self.rest()[..length];
            let text_length = if trims {
                text.trim_end_matches(is_space).len()
            } else {
                length
            };
            if text_length > 0 {
                self.position = start + text_length;
                self.emit(TokenKind::Text, start);
            }
            self.position = open + OPEN.len() + if trims { 2 } else { 0 };
            if !self.rest().starts_with("/*") {
                self.tokens.push(Token {
                    kind: TokenKind::Open,
                    offset: open,
                    text: OPEN,
                });
                return Ok(true);
            }
            let Some(end) = self.rest().find("*/") else {
                return Err(OffsetError::new(open, "unclosed comment"));
            };
            self.position += end + 2;
            let Some((length, trims)) = closing_delimiter(self.rest()) else {
                return Err(OffsetError::new(
                    self.position,
                    "a comment must be followed directly by the closing }}, as in {{/* comment */}}",
                ));
            };
            self.position += length;
            trim = trims;
        }
    }

    /// Reads the tokens of an action, including the closing delimiter. Returns true if the delimiter trims the
    /// following whitespace.
    fn action(&mut self) -> Result<bool, OffsetError> {
        let action_start = self.position;
        loop {
            let start = self.position;
            if let Some((length, trims)) = closing_delimiter(self.rest()) {
                self.position += length;
                self.emit(TokenKind::Close, start);
                return Ok(trims);
            }
            let Some(character) = self.next() else {
                return Err(OffsetError::new(
                    action_start,
                    "unclosed action: }} is missing",
                ));
            };
            let kind = match character {
                character if is_space(character) => {
                    while self.peek().is_some_and(is_space)
                        && closing_delimiter(self.rest()).is_none()
                    {
                        self.next();
                    }
                    TokenKind::Space
                }
                '=' => TokenKind::Assign,
                ':' => {
                    if self.next() != Some('=') {
                        return Err(OffsetError::new(start, "expected :="));
                    }
                    TokenKind::Declare
                }
                '|' => TokenKind::Pipe,
                ',' => TokenKind::Comma,
                '(' => TokenKind::OpenParenthesis,
                ')' => TokenKind::CloseParenthesis,
                '"' => self.quoted('"', start)?,
                '\'' => self.quoted('\'', start)?,
                '`' => {
                    let Some(length) = self.rest().find('`') else {
                        return Err(OffsetError::new(start, "unterminated raw quoted string"));
                    };
                    self.position += length + 1;
                    TokenKind::Raw
                }
                '$' => {
                    self.word(start)?;
                    TokenKind::Variable
                }
                '.' if !self.peek().is_some_and(|next| next.is_ascii_digit()) => {
                    self.word(start)?;
                    if self.position == start + 1 {
                        TokenKind::Dot
                    } else {
                        TokenKind::Field
                    }
                }
                '.' | '+' | '-' | '0'..='9' => self.number(start)?,
                character if is_word_char(character) => {
                    self.word(start)?;
                    TokenKind::Identifier
                }
                character => {
                    let message = format!("unexpected {character:?} in an action");
                    return Err(OffsetError::new(start, message));
                }
            };
            self.emit(kind, start);
        }
    }

    /// Reads letters and digits, and checks that the next character may terminate a word.
    fn word(&mut self, start: usize) -> Result<(), OffsetError> {
        while self.peek().is_some_and(is_word_char) {
            self.next();
        }
        match self.peek() {
            None | Some('.' | ',' | '|' | ':' | ')' | '(') => Ok(()),
            Some(next) if is_space(next) || self.rest().starts_with(CLOSE) => Ok(()),
            Some(next) => {
                let word = self.text.get(start..self.position).unwrap_or_default();
                let message = format!("unexpected {next:?} after {word:?}");
                Err(OffsetError::new(self.position, message))
            }
        }
    }

    fn quoted(&mut self, quote: char, start: usize) -> Result<TokenKind, OffsetError> {
        let literal_kind = if quote == '"' {
            "quoted string"
        } else {
            "character constant"
        };
        loop {
            match self.next() {
                Some('\\') if self.peek().is_some_and(|next| next != '\n') => {
                    self.next();
                }
                Some('\\' | '\n') | None => {
                    return Err(OffsetError::new(
                        start,
                        format!("unterminated {literal_kind}"),
                    ));
                }
                Some(character) if character == quote => break,
                Some(_) => {}
            }
        }
        Ok(if quote == '"' {
            TokenKind::Quoted
        } else {
            TokenKind::Character
        })
    }

    /// Reads anything that looks like a number. The parser validates it later.
    fn number(&mut self, start: usize) -> Result<TokenKind, OffsetError> {
        let mut previous = self
            .text
            .get(start..self.position)
            .and_then(|t| t.chars().next());
        let hexadecimal = {
            let digits = self.text.get(start..).unwrap_or_default();
            let digits = digits.trim_start_matches(['+', '-']);
            digits.starts_with("0x") || digits.starts_with("0X")
        };
        while let Some(next) = self.peek() {
            let exponent = if hexadecimal { ['p', 'P'] } else { ['e', 'E'] };
            let is_exponent_sign =
                matches!(next, '+' | '-') && previous.is_some_and(|b| exponent.contains(&b));
            if !(is_word_char(next) || next == '.' || is_exponent_sign) {
                break;
            }
            previous = Some(next);
            self.next();
        }
        if matches!(self.peek(), Some('+' | '-')) {
            let text = self.text.get(start..self.position).unwrap_or_default();
            return Err(OffsetError::new(
                start,
                format!("bad number syntax: {text:?}"),
            ));
        }
        Ok(TokenKind::Number)
    }
}
