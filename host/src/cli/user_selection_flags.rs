//! The flags that select the users of an audit log. They add to keys of the plugin's configuration.

use clap::Args;
use kperf_input::{
    overrides::{Override, Overrides},
    settings::Origin,
    units::parse_factor,
};

#[derive(Clone, Debug, Args)]
pub struct UserSelectionArgs {
    /// Select only this user's requests from an audit log.
    ///
    /// `*` matches any text, as in 'system:node:*'. An impersonated request belongs to the impersonated user.
    /// Repeatable.
    #[arg(long = "only-user", value_name = "USER", help_heading = "Input")]
    pub only_users: Vec<String>,
    /// Skip this user's requests in an audit log.
    ///
    /// `*` matches any text. Takes precedence over --only-user. Repeatable.
    #[arg(long = "exclude-user", value_name = "USER", help_heading = "Input")]
    pub exclude_users: Vec<String>,
}

impl UserSelectionArgs {
    pub(super) fn to_overrides(&self) -> Overrides {
        let flags = [
            ("only_users", &self.only_users, "--only-user"),
            ("exclude_users", &self.exclude_users, "--exclude-user"),
        ];
        let flags = flags.into_iter().filter(|(_, users, _)| !users.is_empty());
        Overrides(
            flags
                .map(|(key, users, flag)| {
                    Override::addition(key, users.clone(), Origin::flag(flag))
                })
                .collect(),
        )
    }
}

/// Parses `USER=FACTOR`. The name of a user may contain `=`.
pub(super) fn parse_user_factor(text: &str) -> Result<(String, f64), String> {
    let (user, factor) = text
        .rsplit_once('=')
        .ok_or("expected USER=FACTOR, such as alice=3")?;
    match parse_factor(factor)? {
        factor if factor.is_finite() => Ok((user.to_owned(), factor)),
        _ => Err("expected a finite factor".to_owned()),
    }
}
