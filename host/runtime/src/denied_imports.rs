//! Imports that a plugin may declare but must not use: WASI's files and sockets always, and the interfaces of its world while
//! `describe` runs.
//!
//! Many languages import most of WASI without using it, so all imports must exist. They are stubbed here, using the
//! types that the component itself declares. A plugin therefore never reaches real file or socket code, not even its
//! access checks, and any WASI version works. wasmtime-wasi would deny such calls too, but on a shard's thread its UDP
//! sockets panic first.

use wasmtime::{
    StoreContextMut,
    component::{
        Component, Linker, LinkerInstance, Resource, ResourceType, Type, Val, types::ComponentItem,
    },
};

use crate::instance_state::Guest;

pub(crate) const ALWAYS_DENIED: &[&str] = &["wasi:filesystem/", "wasi:sockets/"];
pub(crate) const DENIED_IN_DESCRIBE: &[&str] = &[
    "wasi:filesystem/",
    "wasi:sockets/",
    "kperf:report/sink@",
    "kperf:report/samples@",
    "kperf:benchmark/",
];

/// Maximum number of functions and types in all imports of a component; WASI and kperf's interfaces together have
/// about 500. The limit is needed because each resource is compared with all previous resources.
const MAX_ITEMS: usize = 5000;

/// Placeholder for every resource of a denied interface. Plugins do receive a few of these, such as a network handle
/// without any access.
struct StubResource;

/// Defines stubs for the imports of `component` whose names start with one of `denied_prefixes`.
pub(crate) fn add_to_linker(
    linker: &mut Linker<Guest>,
    component: &Component,
    denied_prefixes: &[&str],
) -> wasmtime::Result<()> {
    let engine = linker.engine().clone();
    // Interfaces also list resources that come from other interfaces. Define each resource only once, where it is listed first.
    let mut defined = Vec::new();
    let mut items = 0;
    for (interface, import) in component.component_type().imports(&engine) {
        let ComponentItem::ComponentInstance(instance) = import.ty else {
            continue;
        };
        items += instance.exports(&engine).count();
        if items > MAX_ITEMS {
            let message =
                format!("the plugin imports too many functions and types (limit: {MAX_ITEMS})");
            return Err(wasmtime::Error::msg(message));
        }
        // Returns true if the resource is listed for the first time.
        let mut record_resource = |resource: ResourceType| {
            let is_new = !defined.contains(&resource);
            defined.push(resource);
            is_new
        };
        if !denied_prefixes
            .iter()
            .any(|prefix| interface.starts_with(prefix))
        {
            for (_, export) in instance.exports(&engine) {
                if let ComponentItem::Resource(resource) = export.ty {
                    // An allowed interface defines this resource, so it must not get a stub later.
                    record_resource(resource);
                }
            }
            continue;
        }
        let mut linker_instance = linker.instance(interface)?;
        for (name, export) in instance.exports(&engine) {
            match export.ty {
                ComponentItem::Resource(resource) if record_resource(resource) => {
                    linker_instance.resource(
                        name,
                        ResourceType::host::<StubResource>(),
                        |_, _| Ok(()),
                    )?;
                }
                ComponentItem::ComponentFunc(_) => {
                    define_stub(&mut linker_instance, interface, name)?
                }
                _ => {}
            }
        }
    }
    Ok(())
}

/// Defines a denied function. A WASI function returns an error or an empty result, and traps if its type allows neither.
/// A function of a `kperf:` interface always traps.
fn define_stub(
    instance: &mut LinkerInstance<'_, Guest>,
    interface: &str,
    function: &str,
) -> wasmtime::Result<()> {
    let is_wasi = interface.starts_with("wasi:");
    let reason = if is_wasi {
        "plugins must not use this interface"
    } else {
        "this interface is not available during `describe`"
    };
    let message = format!("call of {interface}#{function} denied: {reason}");
    instance.func_new(function, move |store, signature, _, results| {
        let denied_error = || wasmtime::Error::msg(message.clone());
        // WIT functions have at most one result.
        let result = results.first_mut().zip(signature.results().next());
        match result {
            _ if !is_wasi => Err(denied_error()),
            Some((result, ty)) => {
                *result = denied_result(store, &ty).ok_or_else(denied_error)?;
                Ok(())
            }
            None => Ok(()),
        }
    })
}

/// The result of a denied call: an error, or an empty value if the function cannot fail.
fn denied_result(store: StoreContextMut<'_, Guest>, ty: &Type) -> Option<Val> {
    match ty {
        Type::Result(result) => match result.err() {
            Some(Type::Enum(codes)) => {
                let denied = ["access-denied", "access"]
                    .into_iter()
                    .find(|denied| codes.names().any(|code| code == *denied))?;
                let code = Val::Enum(denied.to_owned());
                Some(Val::Result(Err(Some(Box::new(code)))))
            }
            _ => None,
        },
        Type::List(_) => Some(Val::List(Vec::new())),
        Type::Option(_) => Some(Val::Option(None)),
        Type::Own(_) => Resource::<StubResource>::new_own(0)
            .try_into_resource_any(store)
            .ok()
            .map(Val::Resource),
        _ => None,
    }
}
