//! Finds the input variables that an override sets and the object's template does not use.

use serde_json::Value;
use workload::unused_variables_warning;

use crate::object_template::ObjectTemplate;

/// `original` and `overridden` are the configuration file without and with the overrides.
pub(crate) fn warnings(
    original: &Value,
    overridden: &Value,
    templates: &[Vec<Option<ObjectTemplate>>],
) -> Vec<String> {
    let mut warnings = Vec::new();
    for (job, job_templates) in templates.iter().enumerate() {
        for (object, template) in job_templates.iter().enumerate() {
            let pointer = format!("/jobs/{job}/objects/{object}/inputVars");
            let variables = overridden.pointer(&pointer).and_then(Value::as_object);
            let (Some(template), Some(variables)) = (template, variables) else {
                continue;
            };
            let before = original.pointer(&pointer).unwrap_or(&Value::Null);
            let changed = variables
                .keys()
                .filter(|name| before.get(*name) != variables.get(*name));
            let template = template.template();
            if let Some(unused) =
                unused_variables_warning(changed, &template.variables(variables.keys()))
            {
                let name = template.name();
                warnings.push(format!(
                    "--set jobs.{job}.objects.{object}.inputVars ({name}): {unused}"
                ));
            }
        }
    }
    warnings
}
