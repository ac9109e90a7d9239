//! Writes the types and classes of the package. Each method passes its arguments to WebAssembly, which checks them.

use heck::{ToKebabCase, ToLowerCamelCase};
use syn::Type;

use crate::facade::{Facade, Field, Function, split, text};
use crate::rust::each;

/// Who makes a value. The program may omit fields with a default.
#[derive(Clone, Copy, PartialEq)]
enum Maker {
    Program,
    Client,
}

pub(crate) fn generate(facade: &Facade) -> String {
    let mut code = String::from(
        "// Generated from the crate `ffi`.\n\n\
        import { call, callAsync } from \"./core.js\";\nimport { classes } from \"./objects.js\";\n\n",
    );
    for (name, (docs, variants)) in &facade.enums {
        let variants = each(variants, |variant| format!(" | {:?}", variant.to_kebab_case()));
        code += &format!("{}export type {name} ={variants};\n", comment(docs));
    }
    for (name, (docs, fields)) in &facade.records {
        for maker in [Maker::Client, Maker::Program] {
            let own = facade.record_name(name, maker);
            if maker == Maker::Client || own != *name {
                let fields = each(fields, |it| {
                    let field = facade.field(it, maker, it.is_optional(maker));
                    format!("{}{field};\n", comment(&it.docs))
                });
                code += &format!("{}export interface {own} {{\n{fields}}}\n", comment(docs));
            }
        }
    }
    code +=
        &each(&facade.callbacks, |(name, (docs, all))| comment(docs) + &facade.callback(name, all));
    for (name, (docs, methods)) in &facade.objects {
        let mut members = each(methods, |method| facade.function(Some(name), method));
        if !methods.iter().any(|method| method.name == "new") {
            let message = format!("{name} has no constructor");
            members += &format!("private constructor() {{ throw new TypeError({message:?}); }}\n");
        }
        // The tag tells apart classes with the same methods. Vue wraps no tagged object in a proxy, which would hide it
        // from WebAssembly.
        members += &format!("get [Symbol.toStringTag](): {name:?} {{ return {name:?}; }}\n");
        code += &format!("{}export class {name} {{\n{members}}}\n", comment(docs));
        code += &format!("classes.set({name:?}, {name}.prototype);\n");
    }
    code + &each(&facade.functions, |function| facade.function(None, function))
}

impl Field {
    fn is_optional(&self, maker: Maker) -> bool {
        split(&self.ty).0 == "Option" || maker == Maker::Program && self.default.is_some()
    }
}

impl Facade {
    fn record_name(&self, name: &str, maker: Maker) -> String {
        let mut fields = self.records.get(name).into_iter().flat_map(|(_, fields)| fields);
        let is_partial = maker == Maker::Program && fields.any(|field| field.default.is_some());
        format!("{name}{}", if is_partial { "Init" } else { "" })
    }

    fn type_name(&self, ty: &Type, maker: Maker) -> String {
        let (name, arguments) = split(ty);
        let inner = |at: usize| self.type_name(arguments[at], maker);
        match name.as_str() {
            "&" | "Arc" | "Box" | "Result" => inner(0),
            "()" => "void".into(),
            "bool" => "boolean".into(),
            "String" => "string".into(),
            "u8" | "u32" | "u64" | "i64" => "number".into(),
            "Option" => format!("{} | undefined", inner(0)),
            "Vec" if text(arguments[0]) == "u8" => "Uint8Array".into(),
            "Vec" => format!("Array<{}>", inner(0)),
            "HashMap" => format!("{{ [key: string]: {} }}", inner(1)),
            _ => self.record_name(&name, maker),
        }
    }

    fn field(&self, field: &Field, maker: Maker, is_optional: bool) -> String {
        let (name, mark) = (field.name.to_lower_camel_case(), if is_optional { "?" } else { "" });
        format!("{name}{mark}: {}", self.type_name(&field.ty, maker))
    }

    /// An interface with one method is a function.
    fn callback(&self, name: &str, methods: &[Function]) -> String {
        let members = each(methods, |method| {
            let key = if methods.len() > 1 { method.name.to_lower_camel_case() } else { "".into() };
            let parameters =
                each(&method.parameters, |it| self.field(it, Maker::Client, false) + ", ");
            let mut output = self.type_name(&method.output, Maker::Program);
            if method.is_async() {
                output = format!("{output} | Promise<{output}>");
            }
            format!("{}{key}({parameters}): {output};\n", comment(&method.docs))
        });
        format!("export interface {name} {{\n{members}}}\n")
    }

    fn function(&self, class: Option<&str>, function: &Function) -> String {
        let (name, all) = (function.name.to_lower_camel_case(), &function.parameters);
        let required = all.iter().rposition(|it| !it.is_optional(Maker::Program));
        let mut parameters = each(all.iter().enumerate(), |(at, it)| {
            self.field(it, Maker::Program, Some(at) > required) + ", "
        });
        let mut given = each(all, |parameter| parameter.name.to_lower_camel_case() + ", ");
        if function.has_self() {
            given += "this: this";
        }
        let key = class.map_or(name.clone(), |class| format!("{class}.{name}"));
        let mut output = self.type_name(&function.output, Maker::Client);
        if let (Some(class), "Self") = (class, output.as_str()) {
            output = class.into();
        }
        let mut call = format!("call<{output}>({key:?}, {{ {given} }})");
        if function.is_async() {
            parameters += "signal?: AbortSignal";
            call = format!("callAsync({key:?}, {{ {given} }}, signal)");
            output = format!("Promise<{output}>");
        }
        let head = match class {
            None => format!("export function {name}({parameters}): {output}"),
            Some(_) if name == "new" => format!("constructor({parameters})"),
            Some(_) if function.has_self() => format!("{name}({parameters}): {output}"),
            Some(_) => format!("static {name}({parameters}): {output}"),
        };
        format!("{}  {head} {{ return {call}; }}\n", comment(&function.docs))
    }
}

fn comment(docs: &str) -> String {
    if docs.is_empty() { String::new() } else { format!("/**{docs} */\n") }
}
