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

use crate::guest::Guest;

pub(crate) const ALWAYS: &[&str] = &["wasi:filesystem/", "wasi:sockets/"];
pub(crate) const IN_DESCRIBE: &[&str] = &[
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
struct Nothing;

/// Defines stubs for the imports of `component` whose names start with one of `denied_prefixes`.
pub(crate) fn add_to_linker(
    linker: &mut Linker<Guest>,
    component: &Component,
    withheld: &[&str],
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
            let message = format!("the imports declare more than {MAX_ITEMS} functions and types");
            return Err(wasmtime::Error::msg(message));
        }
        let mut is_new = |resource: ResourceType| {
            let is_new = !defined.contains(&resource);
            defined.push(resource);
            is_new
        };
        if !withheld.iter().any(|prefix| interface.starts_with(prefix)) {
            for (_, export) in instance.exports(&engine) {
                if let ComponentItem::Resource(resource) = export.ty {
                    is_new(resource);
                }
            }
            continue;
        }
        let mut to_define = linker.instance(interface)?;
        for (name, export) in instance.exports(&engine) {
            match export.ty {
                ComponentItem::Resource(resource) if is_new(resource) => {
                    to_define.resource(name, ResourceType::host::<Nothing>(), |_, _| Ok(()))?;
                }
                ComponentItem::ComponentFunc(_) => refuse(&mut to_define, interface, name)?,
                _ => {}
            }
        }
    }
    Ok(())
}

/// Defines a function that returns an error or an empty result; where its type allows neither, it traps.
fn refuse(
    instance: &mut LinkerInstance<'_, Guest>,
    interface: &str,
    function: &str,
) -> wasmtime::Result<()> {
    let is_wasi = interface.starts_with("wasi:");
    let why = if is_wasi {
        "plugins must not use this interface"
    } else {
        "this interface is not available during `describe`"
    };
    let refusal = format!("call of {interface}#{function} denied: {why}");
    instance.func_new(function, move |store, signature, _, results| {
        let refused = || wasmtime::Error::msg(refusal.clone());
        // WIT functions have at most one result.
        let result = results.first_mut().zip(signature.results().next());
        match result {
            _ if !is_wasi => Err(refused()),
            Some((result, ty)) => {
                *result = answer(store, &ty).ok_or_else(refused)?;
                Ok(())
            }
            None => Ok(()),
        }
    })
}

/// The result of a denied call: an error, or an empty value if the function cannot fail.
fn answer(store: StoreContextMut<'_, Guest>, ty: &Type) -> Option<Val> {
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
        Type::Own(_) => Resource::<Nothing>::new_own(0)
            .try_into_resource_any(store)
            .ok()
            .map(Val::Resource),
        _ => None,
    }
}
