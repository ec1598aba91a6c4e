//! The identity of a plugin: its name, version and summary.
//!
//! The export macros take these from the plugin's `Cargo.toml`. The name and summary can be overridden:
//! `export_generator!(MyType, name = "quorum_list", summary = "…")`.

use crate::bindings::kperf::core::vocabulary::PluginInfo;

/// The name, version and summary of a plugin. The export macros implement this trait.
pub trait Identity: 'static {
    /// The name: lower-case words joined by `-` or `_`.
    const NAME: &'static str;
    /// The semantic version.
    const VERSION: &'static str;
    /// A one-sentence summary.
    const SUMMARY: &'static str;
}

/// Builds the plugin's description from its identity and its configuration schema.
pub(crate) fn describe<I: Identity>(schema: serde_json::Value) -> PluginInfo {
    PluginInfo {
        name: I::NAME.to_owned(),
        version: I::VERSION.to_owned(),
        summary: I::SUMMARY.to_owned(),
        config_schema: schema.to_string(),
    }
}

/// Exports the plugin's identity and the interfaces of one world, and puts the world's type in a custom section. Used
/// by the export macros.
#[doc(hidden)]
#[macro_export]
macro_rules! __export {
    (
        world: $section:ident, $world:literal,
        exports: [$($package:ident::$interface:ident => $export:ident),+ $(,)?],
        plugin: $component:path, $plugin:ty $(, $key:ident = $value:expr)*
    ) => {
        const _: () = {
            struct PluginIdentity;
            impl $crate::identity::Identity for PluginIdentity {
                const NAME: &'static str = $crate::__identity!(name $(, $key = $value)*);
                const VERSION: &'static str = env!("CARGO_PKG_VERSION");
                const SUMMARY: &'static str = $crate::__identity!(summary $(, $key = $value)*);
            }
            use $component as KperfComponent;
            type Component = KperfComponent<$plugin, PluginIdentity>;

            // Native builds have no component to export from, and native linkers reject such symbol names.
            #[cfg(not(target_arch = "wasm32"))]
            #[used]
            static COMPONENT: fn() -> &'static str = ::core::any::type_name::<Component>;

            #[cfg(target_arch = "wasm32")]
            $crate::__export_kperf_core_identity_0_1_0_cabi!(
                Component with_types_in $crate::bindings::exports::kperf::core::identity
            );
            $(#[cfg(target_arch = "wasm32")]
            $crate::$export!(
                Component with_types_in $crate::bindings::exports::kperf::$package::$interface
            );)+

            #[cfg(target_arch = "wasm32")]
            #[unsafe(link_section = $world)]
            #[doc(hidden)]
            pub static COMPONENT_TYPE: [u8; $crate::bindings::sections::$section.len()] =
                $crate::bindings::sections::array($crate::bindings::sections::$section);
        };
    };
}

/// Expands to the plugin's name or summary: the value passed to the export macro, or else the value in `Cargo.toml`.
#[doc(hidden)]
#[macro_export]
macro_rules! __identity {
    (name) => { env!("CARGO_PKG_NAME") };
    (name, name = $value:expr $(, $($rest:tt)*)?) => { $value };
    (summary) => { env!("CARGO_PKG_DESCRIPTION") };
    (summary, summary = $value:expr $(, $($rest:tt)*)?) => { $value };
    ($part:ident, $other:ident = $value:expr $(, $($rest:tt)*)?) => {
        $crate::__identity!($part $(, $($rest)*)?)
    };
}

#[cfg(test)]
#[path = "plugin_metadata/tests.rs"]
mod tests;
