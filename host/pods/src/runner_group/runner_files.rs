//! The files that each runner receives: the plan, the profile, and components split into parts. In a cluster they are
//! mounted from Secrets; locally they are written to a directory. In both cases the runners verify their digests.

use std::{
    fs, io,
    path::{Path, PathBuf},
};

use kperf_cluster::api::chunked_payload::{self, ChunkedPayload, MAX_PART_BYTES, UnpackError};

use super::plan_file::{Plan, SCHEMA};

pub(crate) const PLAN_FILE: &str = "group.json";
/// File name of the profile, both packed and unpacked.
pub const PROFILE_FILE: &str = "profile.yaml";
/// Plan and profile share one Secret, which can hold 1 MiB.
const MAX_PROFILE_BYTES: usize = 900 << 10;

/// A plugin component that is not built in, or a file that a generator reads.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Component {
    /// The file name used in the profile, without a directory.
    pub file: String,
    pub bytes: Vec<u8>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Bundle {
    pub plan: Plan,
    pub profile: String,
    /// The parts of all components, with their file names.
    pub parts: Vec<(String, Vec<u8>)>,
}

/// A bundle is too large, cannot be read or written, or is corrupt.
#[derive(Debug, thiserror::Error)]
pub enum BundleError {
    #[error(
        "the load profile is {0} bytes, which exceeds the limit of {max_kib} KiB for a Secret; shorten the profile", max_kib = MAX_PROFILE_BYTES >> 10
    )]
    ProfileTooLarge(usize),
    #[error("{}: {source}", .path.display())]
    File { path: PathBuf, source: io::Error },
    #[error("{}: {reason}", .path.display())]
    Plan { path: PathBuf, reason: String },
    #[error("{file} is corrupt: {reason}")]
    Corrupt { file: String, reason: UnpackError },
}

impl Bundle {
    pub fn pack(
        plan: Plan,
        profile: String,
        components: &[Component],
    ) -> Result<Self, BundleError> {
        Self::pack_with_part_size(plan, profile, components, MAX_PART_BYTES)
    }

    pub fn check_profile(profile: &str) -> Result<(), BundleError> {
        if profile.len() > MAX_PROFILE_BYTES {
            return Err(BundleError::ProfileTooLarge(profile.len()));
        }
        Ok(())
    }

    pub(crate) fn pack_with_part_size(
        mut plan: Plan,
        profile: String,
        components: &[Component],
        part_bytes: usize,
    ) -> Result<Self, BundleError> {
        Self::check_profile(&profile)?;
        plan.profile_sha256 = chunked_payload::sha256(profile.as_bytes());
        let mut parts = Vec::new();
        for component in components {
            let parcel = ChunkedPayload::pack_with_part_size(&component.bytes, part_bytes);
            plan.components.push(super::plan_file::PackedComponent {
                file: component.file.clone(),
                sha256: parcel.sha256,
                bytes: parcel.length,
                parts: u32::try_from(parcel.parts.len()).unwrap_or(u32::MAX),
            });
            let numbered = parcel.parts.into_iter().enumerate();
            parts.extend(numbered.map(|(part, bytes)| (part_file(&component.file, part), bytes)));
        }
        Ok(Self {
            plan,
            profile,
            parts,
        })
    }

    /// Writes all files to a directory, in the same layout as they are mounted in a pod.
    pub fn write(&self, directory: &Path) -> Result<(), BundleError> {
        write(&directory.join(PLAN_FILE), self.plan.to_json().as_bytes())?;
        write(&directory.join(PROFILE_FILE), self.profile.as_bytes())?;
        for (file, bytes) in &self.parts {
            write(&directory.join(file), bytes)?;
        }
        Ok(())
    }
}

fn part_file(component: &str, part: usize) -> String {
    format!("{component}.gz.{part}")
}

fn write(path: &Path, bytes: &[u8]) -> Result<(), BundleError> {
    fs::write(path, bytes).map_err(|source| BundleError::File {
        path: path.to_owned(),
        source,
    })
}

fn read(path: &Path) -> Result<Vec<u8>, BundleError> {
    fs::read(path).map_err(|source| BundleError::File {
        path: path.to_owned(),
        source,
    })
}

/// Unpacks the mounted files in `from`: writes the profile and its components to `to`.
pub fn unpack(from: &Path, to: &Path) -> Result<Plan, BundleError> {
    let path = from.join(PLAN_FILE);
    let invalid_plan = |reason: String| BundleError::Plan {
        path: path.clone(),
        reason,
    };
    let plan: Plan = serde_json::from_slice(&read(&path)?)
        .map_err(|error| invalid_plan(format!("invalid runner group plan: {error}")))?;
    if plan.schema != SCHEMA {
        return Err(invalid_plan(format!(
            "unsupported format {:?}, expected {SCHEMA}; the runner image must have the same kperf-host version as the command that launches the group",
            plan.schema
        )));
    }
    let profile = read(&from.join(PROFILE_FILE))?;
    let digest = chunked_payload::sha256(&profile);
    if digest != plan.profile_sha256 {
        return Err(BundleError::Corrupt {
            file: PROFILE_FILE.to_owned(),
            reason: UnpackError::Digest {
                found: digest,
                expected: plan.profile_sha256,
            },
        });
    }
    write(&to.join(PROFILE_FILE), &profile)?;
    let is_packed = |file: &String| plan.components.iter().any(|packed| packed.file == *file);
    if let Some(file) = plan.data_files.values().find(|file| !is_packed(file)) {
        return Err(invalid_plan(format!(
            "the data file {file:?} is not in the bundle"
        )));
    }
    for component in &plan.components {
        if Path::new(&component.file).file_name() != Some(component.file.as_ref()) {
            return Err(invalid_plan(format!(
                "invalid plugin file name {:?}",
                component.file
            )));
        }
        let mut packed = Vec::new();
        for part in 0..component.parts as usize {
            packed.extend(read(&from.join(part_file(&component.file, part)))?);
        }
        let bytes = chunked_payload::unpack(&packed, component.bytes, &component.sha256).map_err(
            |reason| BundleError::Corrupt {
                file: component.file.clone(),
                reason,
            },
        )?;
        write(&to.join(&component.file), &bytes)?;
    }
    Ok(plan)
}

#[cfg(test)]
mod tests;
