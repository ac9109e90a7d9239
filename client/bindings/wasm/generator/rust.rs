//! Writes the conversions of the facade's types, and the table of its functions.

use heck::{ToKebabCase, ToLowerCamelCase};

use crate::facade::{Facade, Field, Function, split, text};

pub(crate) fn generate(facade: &Facade) -> String {
    let mut code = each(&facade.modules, |module| format!("use ffi::{module}::*;\n"));
    code += &each(&facade.records, |(name, (_, fields))| record(name, fields));
    code += &each(&facade.enums, |(name, (_, variants))| enumeration(name, variants));
    code += &each(&facade.callbacks, |(name, (_, methods))| callback(name, methods));
    let mut arms = each(&facade.functions, |function| arm(None, function));
    for (name, (_, methods)) in &facade.objects {
        code += &format!(
            "impl Class for {name} {{ const NAME: &str = {name:?}; }}
            impl ToJs for {name} {{ fn to_js(self) -> JsValue {{ Arc::new(self).to_js() }} }}\n"
        );
        arms += &each(methods, |method| arm(Some(name), method));
    }
    code + &format!(
        "pub(crate) fn find(name: &str) -> Option<Start> {{
            let start: Start = match name {{ {arms} _ => return None }};
            Some(start)
        }}"
    )
}

pub(crate) fn each<T>(
    items: impl IntoIterator<Item = T>,
    write: impl FnMut(T) -> String,
) -> String {
    items.into_iter().map(write).collect()
}

/// The expression that reads a field or a parameter from `given`.
fn read(field: &Field) -> String {
    let key = field.name.to_lower_camel_case();
    match &field.default {
        Some(default) => format!("given.get::<Option<_>>({key:?})?.unwrap_or_else(|| {default})"),
        None => format!("given.get({key:?})?"),
    }
}

fn conversions(name: &str, from_js: &str, to_js: &str) -> String {
    format!(
        "impl FromJs for {name} {{ fn from_js(value: JsValue, path: &str) -> Result<Self> {{ {from_js} }} }}
        impl ToJs for {name} {{ fn to_js(self) -> JsValue {{ {to_js} }} }}\n"
    )
}

fn record(name: &str, fields: &[Field]) -> String {
    let reads = each(fields, |field| format!("{}: {},", field.name, read(field)));
    let writes = each(fields, |Field { name, .. }| {
        format!("({:?}, self.{name}.to_js()),", name.to_lower_camel_case())
    });
    // If all fields are required, a misspelt one fails as missing. So a store may return a `RowChange` as a `Row`.
    let mut check = String::new();
    if fields.iter().any(|field| field.default.is_some() || split(&field.ty).0 == "Option") {
        let keys = each(fields, |field| format!("{:?},", field.name.to_lower_camel_case()));
        check = format!("given.allow_only(&[{keys}])?;");
    }
    let from_js = format!("let given = Fields::new(value, path)?; {check} Ok(Self {{ {reads} }})");
    conversions(name, &from_js, &format!("object([{writes}])"))
}

fn enumeration(name: &str, variants: &[String]) -> String {
    let reads = each(variants, |it| format!("Some({:?}) => Ok(Self::{it}),", it.to_kebab_case()));
    let writes = each(variants, |it| format!("Self::{it} => {:?}.into(),", it.to_kebab_case()));
    let names: Vec<_> = variants.iter().map(|variant| variant.to_kebab_case()).collect();
    let wrong = format!("Err(wrong_type(path, \"one of {}\"))", names.join(", "));
    let from_js = format!("match value.as_string().as_deref() {{ {reads} _ => {wrong} }}");
    conversions(name, &from_js, &format!("match self {{ {writes} }}"))
}

fn callback(name: &str, methods: &[Function]) -> String {
    let keys = each(methods, |method| format!("{:?},", method.name.to_lower_camel_case()));
    let bodies = each(methods, |method| {
        let (signature, key) = (text(&method.signature), method.name.to_lower_camel_case());
        let arguments = each(&method.parameters, |it| format!("{}.to_js(),", it.name));
        let (call, wait) = if method.is_async() { ("call_async", ".await") } else { ("call", "") };
        format!(
            "{signature} {{ let done = self.{call}({key:?}, vec![{arguments}]); done{wait} }}\n"
        )
    });
    format!(
        "impl FromJs for Box<dyn {name}> {{
            fn from_js(value: JsValue, path: &str) -> Result<Self> {{
                Ok(Box::new(Callback::new(value, path, &[{keys}])?))
            }}
        }}
        #[async_trait::async_trait] impl {name} for Callback {{ {bodies} }}\n"
    )
}

/// The arm of `find` for a function, or for a method of `class`.
fn arm(class: Option<&str>, function: &Function) -> String {
    let (mut reads, mut arguments) = (String::new(), String::new());
    if let (Some(class), true) = (class, function.has_self()) {
        reads = format!("let this: Arc<{class}> = given.get(\"this\")?;");
        arguments += "&this,";
    }
    for parameter in &function.parameters {
        let (ty, borrow) = match split(&parameter.ty) {
            (kind, inner) if kind == "&" => (format!("Arc<{}>", text(inner[0])), "&"),
            _ => (text(&parameter.ty), ""),
        };
        reads += &format!("let the_{}: {ty} = {};", parameter.name, read(parameter));
        arguments += &format!("{borrow}the_{},", parameter.name);
    }
    let within = |separator| class.map_or(String::new(), |class| format!("{class}{separator}"));
    let key = within(".") + &function.name.to_lower_camel_case();
    let wait = if function.is_async() { ".await" } else { "" };
    let check = if split(&function.output).0 == "Result" { "?" } else { "" };
    let call = format!("{}{}({arguments}){wait}{check}", within("::"), function.name);
    format!("{key:?} => |given| {{ {reads} work(async move {{ Ok({call}.to_js()) }}) }},\n")
}
