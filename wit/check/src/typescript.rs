//! Generates the TypeScript declarations that JavaScript plugins are checked against, with the type mapping of componentize-qjs.

use anyhow::{Context as _, bail};
use wit_parser::{
    Function, FunctionKind, Handle, InterfaceId, Resolve, Type, TypeDefKind, TypeId, TypeOwner,
};

const HEADER: &str = "\
// Generated from the WIT. DO NOT EDIT! `wit/deps` documents each item.
//
// Each interface is a namespace with its types. `Api` is the interface itself, which a plugin imports or exports. A function
// whose WIT result is a `result` throws its error.
";

/// Returns the declarations of all interfaces.
pub(crate) fn declarations(resolve: &Resolve) -> anyhow::Result<String> {
    let mut text = HEADER.to_owned();
    for (id, interface) in &resolve.interfaces {
        let scope = Scope { resolve, id };
        let name = interface.name.as_deref().context("unnamed interface")?;
        let mut members = Vec::new();
        text += &format!("\ndeclare namespace kperf.{name} {{\n");
        for (name, &type_id) in &interface.types {
            let name = camel_case(name, true);
            let definition = match &resolve.types[type_id].kind {
                // A `use` of another interface's type.
                TypeDefKind::Type(_) => continue,
                TypeDefKind::Resource => {
                    let (methods, class) = scope.resource(type_id)?;
                    members.push(format!("{name}: {}", object(&class)));
                    object(&methods)
                }
                kind => scope.definition(kind)?,
            };
            text += &format!("  type {name} = {definition};\n");
        }
        for function in interface.functions.values() {
            if function.kind == FunctionKind::Freestanding {
                members.push(scope.signature(function)?);
            }
        }
        if members.is_empty() {
            text += "}\n";
            continue;
        }
        let module = resolve.id_of(id).context("unnamed interface")?;
        let members = members.join(";\n    ");
        text += &format!("  interface Api {{\n    {members};\n  }}\n}}\n");
        text += &format!(
            "declare module '{module}' {{ const api: kperf.{name}.Api; export default api }}\n"
        );
    }
    Ok(text)
}

/// The interface in whose namespace types are written.
struct Scope<'a> {
    resolve: &'a Resolve,
    id: InterfaceId,
}

impl Scope<'_> {
    /// Returns the signatures of a resource's methods, and those of its constructor and static functions.
    fn resource(&self, id: TypeId) -> anyhow::Result<(Vec<String>, Vec<String>)> {
        let (mut methods, mut class) = (Vec::new(), Vec::new());
        for function in self.resolve.interfaces[self.id].functions.values() {
            if function.kind == FunctionKind::Method(id) {
                methods.push(self.signature(function)?);
            } else if function.kind.resource() == Some(id) {
                class.push(self.signature(function)?);
            }
        }
        Ok((methods, class))
    }

    fn signature(&self, function: &Function) -> anyhow::Result<String> {
        let (name, receivers) = match function.kind {
            FunctionKind::Constructor(_) => ("new".to_owned(), 0),
            FunctionKind::Method(_) => (camel_case(function.item_name(), false), 1),
            _ => (camel_case(function.item_name(), false), 0),
        };
        let params = function
            .params
            .iter()
            .skip(receivers)
            .map(|param| self.member(&param.name, param.ty));
        let params = params.collect::<anyhow::Result<Vec<_>>>()?.join(", ");
        Ok(format!(
            "{name}({params}): {}",
            self.optional_type(function.result)?
        ))
    }

    fn member(&self, name: &str, ty: Type) -> anyhow::Result<String> {
        Ok(format!(
            "{}: {}",
            camel_case(name, false),
            self.type_name(ty)?
        ))
    }

    fn optional_type(&self, ty: Option<Type>) -> anyhow::Result<String> {
        ty.map_or(Ok("void".to_owned()), |ty| self.type_name(ty))
    }

    fn type_name(&self, ty: Type) -> anyhow::Result<String> {
        let definition = match ty {
            Type::Bool => return Ok("boolean".to_owned()),
            Type::U64 | Type::S64 => return Ok("bigint".to_owned()),
            Type::String | Type::Char => return Ok("string".to_owned()),
            Type::Id(id) => &self.resolve.types[id],
            _ => return Ok("number".to_owned()),
        };
        match (&definition.kind, &definition.name, definition.owner) {
            (TypeDefKind::Type(original), ..) => self.type_name(*original),
            (_, Some(name), TypeOwner::Interface(owner)) if owner == self.id => {
                Ok(camel_case(name, true))
            }
            (_, Some(name), TypeOwner::Interface(owner)) => {
                let namespace = self.resolve.interfaces[owner]
                    .name
                    .as_deref()
                    .unwrap_or_default();
                Ok(format!("{namespace}.{}", camel_case(name, true)))
            }
            (kind, ..) => self.definition(kind),
        }
    }

    fn definition(&self, kind: &TypeDefKind) -> anyhow::Result<String> {
        Ok(match kind {
            TypeDefKind::Record(record) => {
                let fields = record
                    .fields
                    .iter()
                    .map(|field| self.member(&field.name, field.ty));
                object(&fields.collect::<anyhow::Result<Vec<_>>>()?)
            }
            TypeDefKind::Enum(cases) => {
                let cases = cases.cases.iter().map(|case| format!("'{}'", case.name));
                cases.collect::<Vec<_>>().join(" | ")
            }
            TypeDefKind::Variant(variant) => {
                let cases = variant.cases.iter().map(|case| {
                    let mut members = vec![format!("tag: '{}'", case.name)];
                    members.extend(case.ty.map(|ty| self.member("val", ty)).transpose()?);
                    Ok(object(&members))
                });
                cases.collect::<anyhow::Result<Vec<_>>>()?.join(" | ")
            }
            TypeDefKind::List(Type::U8) => "Uint8Array".to_owned(),
            TypeDefKind::List(Type::U32) => "number[] | Uint32Array".to_owned(),
            TypeDefKind::List(Type::U64) => "bigint[] | BigUint64Array".to_owned(),
            TypeDefKind::List(Type::F64) => "number[] | Float64Array".to_owned(),
            TypeDefKind::List(element) => format!("Array<{}>", self.type_name(*element)?),
            TypeDefKind::Option(value) => format!("{} | null", self.type_name(*value)?),
            TypeDefKind::Result(result) => self.optional_type(result.ok)?,
            TypeDefKind::Handle(Handle::Own(id) | Handle::Borrow(id)) => {
                self.type_name(Type::Id(*id))?
            }
            other => bail!("no TypeScript type for a WIT {}", other.as_str()),
        })
    }
}

fn object(members: &[String]) -> String {
    match members {
        [] => "{}".to_owned(),
        members => format!("{{ {} }}", members.join("; ")),
    }
}

fn camel_case(name: &str, is_type: bool) -> String {
    let words = name
        .split('-')
        .enumerate()
        .map(|(index, word)| match word.split_at_checked(1) {
            Some((first, rest)) if is_type || index > 0 => first.to_uppercase() + rest,
            _ => word.to_owned(),
        });
    words.collect()
}
