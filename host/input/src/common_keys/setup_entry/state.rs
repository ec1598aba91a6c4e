//! Parses the state for which the objects of a set-up entry wait.

use object_state::{Entry, State};

use crate::{
    document::{
        FieldReader, get_non_null,
        source_map::{item_path, key_path},
    },
    keys::{Key, keys},
    yaml_value::{Mapping, Yaml},
};

pub(super) const STATE_KEYS: &[Key] = keys! {
    /// The type of a status condition, such as `Ready`. Case is ignored.
    "condition": String, one_of();
    /// JSON pointer to a field, such as `/status/phase`. `[key=value]` selects an element of a list.
    "field": String, one_of();
    /// The value of `field`, or the status of `condition`. Without it, the field must exist and be neither `false` nor empty, and
    /// the condition must be `True`.
    "equals": Any;
    /// Instead of `equals`: with `true`, the field or condition must not exist. With `false`, any value suffices.
    "absent": Boolean;
    /// States that must all hold at the same time.
    "allOf": NonEmptyList(&Map(&Any)), one_of();
    /// States of which one must hold.
    "anyOf": NonEmptyList(&Map(&Any)), one_of();
};

impl FieldReader<'_> {
    /// Reads a state, or a list of states that must all hold.
    pub(super) fn state(&mut self, path: &str, value: &Yaml) -> Option<State> {
        let entry = match value {
            Yaml::Mapping(map) => self.state_entry(path, map)?,
            list => Entry::from_list(self.state_list(path, list)?),
        };
        let state = entry.into_state(|test| test);
        state
            .map_err(|error| {
                self.add_problem(&format!("{path}{}", error.key_suffix), error.message)
            })
            .ok()
    }

    fn state_entry(&mut self, path: &str, map: &Mapping) -> Option<Entry<object_state::Test>> {
        let known_problems = self.problems.len();
        self.check_keys(path, map, STATE_KEYS);
        let [all_of, any_of] = ["allOf", "anyOf"]
            .map(|key| self.state_list(&key_path(path, key), get_non_null(map, key)?));
        let entry = Entry {
            condition: self.string(path, map, "condition"),
            field: self.string(path, map, "field"),
            equals: get_non_null(map, "equals").and_then(|value| self.json(path, value)),
            absent: self.boolean(path, map, "absent"),
            all_of,
            any_of,
        };
        // An invalid key would also make the entry look incomplete.
        (self.problems.len() == known_problems || self.lenient).then_some(entry)
    }

    fn state_list(&mut self, path: &str, list: &Yaml) -> Option<Vec<State>> {
        let items = list.as_sequence();
        let is_mapping = |item: &Yaml| matches!(item, Yaml::Mapping(_));
        let Some(items) = items.filter(|items| items.iter().all(is_mapping)) else {
            self.add_problem(
                path,
                "must be a list of states, such as `[{condition: Ready}]`",
            );
            return None;
        };
        let items = items.iter().enumerate();
        items
            .map(|(index, item)| self.state(&item_path(path, index), item))
            .collect()
    }
}
