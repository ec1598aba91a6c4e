//! Reads the kinds of run and the rows, and combines them into checks. `kinds.yaml` explains the fields.

use std::{
    collections::{BTreeMap, BTreeSet},
    fmt, fs, ptr,
};

use serde::{Deserialize, de::DeserializeOwned};
use serde_json::{Value, json};

use super::{evidence::Effect, inputs};

/// Relative to the package, which is the working directory of a test.
const DIRECTORY: &str = "sim/relations/no_dead_input";

/// New values by flag or path. Null removes a value.
type Patch = BTreeMap<String, Value>;

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct KindsFile {
    defaults: Patch,
    kinds: Vec<RunKind>,
}

#[derive(Default, Deserialize)]
#[serde(default, deny_unknown_fields, rename_all = "camelCase")]
pub(super) struct RunKind {
    pub(super) name: String,
    command: String,
    tags: Vec<String>,
    pub(super) is_slow: bool,
    places: BTreeMap<String, String>,
    only: Vec<String>,
    warns: Option<String>,
    given: Patch,
    #[serde(skip)]
    pub(super) flags: BTreeSet<String>,
}

#[derive(Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
struct Group {
    case: Option<String>,
    kinds: Vec<String>,
    at: Option<String>,
    given: Patch,
    exempt: Option<String>,
    warns: Option<String>,
    inputs: BTreeMap<String, Row>,
}

#[derive(Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(super) struct Row {
    #[serde(skip)]
    pub(super) input: String,
    #[serde(skip)]
    case: Option<String>,
    #[serde(skip)]
    kinds: Vec<String>,
    at: Option<String>,
    given: Patch,
    value: Option<Value>,
    change: Patch,
    pub(super) effect: Option<Effect>,
    named: Option<String>,
    pub(super) exempt: Option<String>,
    warns: Option<String>,
}

pub(super) struct Table {
    defaults: Patch,
    pub(super) kinds: Vec<RunKind>,
    pub(super) rows: Vec<Row>,
}

/// One row in one kind of run.
#[derive(Clone, Copy)]
pub(super) struct Check<'a> {
    defaults: &'a Patch,
    pub(super) kind: &'a RunKind,
    pub(super) row: &'a Row,
}

fn read<T: DeserializeOwned>(name: &str) -> T {
    let text = fs::read_to_string(format!("{DIRECTORY}/{name}")).unwrap();
    let document = yaml::documents(&text).unwrap().remove(0);
    serde_json::from_value(document).unwrap_or_else(|error| panic!("{name}: {error}"))
}

impl Table {
    pub(super) fn read() -> Self {
        let mut file: KindsFile = read("kinds.yaml");
        for kind in &mut file.kinds {
            kind.flags = inputs::flags(&kind.command);
        }
        let groups = ["flags.yaml", "keys.yaml"].map(read::<Vec<Group>>);
        let rows = groups.into_iter().flatten().flat_map(Group::into_rows);
        Self {
            defaults: file.defaults,
            kinds: file.kinds,
            rows: rows.collect(),
        }
    }

    /// Combines each input with each kind that can have it. Of the rows with the same `case`, the first applies.
    pub(super) fn checks(&self) -> Vec<Check<'_>> {
        let mut checks = Vec::new();
        for kind in &self.kinds {
            let mut missing = BTreeSet::new();
            let mut cases = BTreeSet::new();
            for row in self.rows.iter().filter(|row| kind.can_have(row)) {
                if !row.kinds.is_empty() && !row.kinds.iter().any(|name| kind.is(name)) {
                    missing.insert(&row.input);
                } else if cases.insert((&row.input, &row.case)) {
                    checks.push(Check {
                        defaults: &self.defaults,
                        kind,
                        row,
                    });
                }
            }
            missing.retain(|input| !cases.iter().any(|(listed, _)| listed == input));
            assert!(missing.is_empty(), "{} lacks {missing:?}", kind.name);
        }
        checks
    }
}

impl Group {
    fn into_rows(self) -> impl Iterator<Item = Row> {
        self.inputs.into_iter().map(move |(input, row)| Row {
            input,
            case: self.case.clone(),
            kinds: self.kinds.clone(),
            at: row.at.or_else(|| self.at.clone()),
            given: self.given.clone().into_iter().chain(row.given).collect(),
            exempt: row.exempt.or_else(|| self.exempt.clone()),
            warns: row.warns.or_else(|| self.warns.clone()),
            ..row
        })
    }
}

impl Row {
    fn is_flag(&self) -> bool {
        self.input.starts_with("--")
    }

    fn flag_or_key(&self) -> &str {
        self.input.rsplit('.').next().unwrap()
    }

    fn place(&self) -> &str {
        match &self.at {
            _ if self.is_flag() => "flags",
            Some(at) => at.split('/').next().unwrap(),
            None => panic!("{} needs `at`", self.input),
        }
    }

    /// The input, and the flags and keys that the row adds to its baseline.
    pub(super) fn prerequisites(&self) -> impl Iterator<Item = &str> {
        let given = self.given.keys().filter_map(|path| path.rsplit('/').next());
        given.chain([self.flag_or_key()])
    }
}

impl RunKind {
    fn is(&self, name_or_tag: &str) -> bool {
        self.name == name_or_tag || self.tags.iter().any(|tag| tag == name_or_tag)
    }

    fn can_have(&self, row: &Row) -> bool {
        let is_tried = self.only.is_empty() || self.only.iter().any(|place| place == row.place());
        is_tried && (self.flags.contains(&row.input) || self.places.contains_key(row.place()))
    }

    /// Returns `None` for a flag or a place that this kind lacks.
    fn resolve(&self, path: &str) -> Option<String> {
        if path.starts_with("--") {
            return self.flags.contains(path).then(|| format!("/flags/{path}"));
        }
        let (place, rest) = path.split_at(path.find('/').unwrap_or(path.len()));
        match place {
            "" => Some(path.to_owned()),
            _ => Some(format!("{}{rest}", self.places.get(place)?)),
        }
    }

    fn apply(&self, patch: &Patch, test: &mut Value) {
        let pointers = patch
            .iter()
            .filter_map(|(path, value)| Some((self.resolve(path)?, value)));
        // Sorting puts a parent before its children.
        for (pointer, value) in pointers.collect::<BTreeMap<_, _>>() {
            set(test, &pointer, value);
        }
    }
}

fn set(test: &mut Value, pointer: &str, value: &Value) {
    if value.is_null() {
        let (parent, key) = pointer.rsplit_once('/').unwrap();
        if let Some(Value::Object(parent)) = test.pointer_mut(parent) {
            parent.remove(key);
        }
        return;
    }
    let segments = pointer.split('/').skip(1);
    let target = segments.fold(test, |parent, segment| match segment.parse::<usize>() {
        Ok(index) => {
            if parent.is_null() {
                *parent = json!([]);
            }
            let items = parent.as_array_mut().unwrap();
            items.resize(items.len().max(index + 1), Value::Null);
            &mut items[index]
        }
        Err(_) => &mut parent[segment],
    });
    target.clone_from(value);
}

impl Check<'_> {
    pub(super) fn unchanged_kind(&self) -> Value {
        let mut test = json!({"command": self.kind.command});
        self.kind.apply(self.defaults, &mut test);
        self.kind.apply(&self.kind.given, &mut test);
        test
    }

    pub(super) fn baseline(&self) -> Value {
        let mut test = self.unchanged_kind();
        self.kind.apply(&self.row.given, &mut test);
        test
    }

    pub(super) fn changed(&self) -> Value {
        let (row, mut test) = (self.row, self.baseline());
        let path = match &row.at {
            Some(at) if !row.is_flag() => format!("{at}/{}", row.flag_or_key()),
            _ => row.input.clone(),
        };
        let mut patch = row.change.clone();
        let value = row.value.clone().unwrap_or(Value::Bool(true));
        patch.entry(path).or_insert(value);
        self.kind.apply(&patch, &mut test);
        test
    }

    /// Returns whether a warning that names the input is enough.
    pub(super) fn may_warn(&self) -> bool {
        self.kind.warns.is_some() || self.row.warns.is_some()
    }

    pub(super) fn name_in_messages(&self) -> &str {
        let name = self.row.named.as_deref();
        name.unwrap_or_else(|| self.row.flag_or_key())
    }
}

impl PartialEq for Check<'_> {
    fn eq(&self, other: &Self) -> bool {
        ptr::eq(self.kind, other.kind) && ptr::eq(self.row, other.row)
    }
}

impl fmt::Debug for Check<'_> {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "({}, {}", self.kind.name, self.row.input)?;
        if let Some(case) = &self.row.case {
            write!(formatter, ", {case}")?;
        }
        write!(formatter, ")")
    }
}
