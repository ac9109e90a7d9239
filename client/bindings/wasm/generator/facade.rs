//! The items of the crate `ffi` that have an attribute of UniFFI, and that are compiled for WebAssembly.

use std::collections::BTreeMap;
use std::{env, error::Error, fs, path::Path};

use quote::ToTokens;
use syn::{Attribute, Expr, FnArg, GenericArgument, Item, Lit, Meta, PathArguments, Type};

#[derive(Default)]
pub(crate) struct Facade {
    pub(crate) modules: Vec<String>,
    pub(crate) records: Items<Field>,
    /// With the names of their variants.
    pub(crate) enums: Items<String>,
    pub(crate) objects: Items<Function>,
    pub(crate) callbacks: Items<Function>,
    pub(crate) functions: Vec<Function>,
}

/// Documentation and members, by the name of the item.
pub(crate) type Items<T> = BTreeMap<String, (String, Vec<T>)>;

/// A field or a parameter.
pub(crate) struct Field {
    pub(crate) name: String,
    pub(crate) docs: String,
    pub(crate) ty: Type,
    /// An expression for a missing value.
    pub(crate) default: Option<String>,
}

pub(crate) struct Function {
    pub(crate) name: String,
    pub(crate) docs: String,
    pub(crate) signature: syn::Signature,
    pub(crate) parameters: Vec<Field>,
    pub(crate) output: Type,
}

impl Facade {
    pub(crate) fn read(sources: &Path) -> Result<Self, Box<dyn Error>> {
        let read = |module: &str| -> Result<_, Box<dyn Error>> {
            Ok(syn::parse_file(&fs::read_to_string(sources.join(format!("{module}.rs")))?)?.items)
        };
        let mut facade = Self::default();
        for item in read("lib")? {
            if let Item::Mod(module) = item
                && matches!(module.vis, syn::Visibility::Public(_))
                && module.ident != "wasm"
                && is_compiled(&module.attrs)
            {
                read(&module.ident.to_string())?.iter().for_each(|item| facade.add(item));
                facade.modules.push(module.ident.to_string());
            }
        }
        Ok(facade)
    }

    fn add(&mut self, item: &Item) {
        match item {
            Item::Struct(item) if is_exported(&item.attrs, "Record") => {
                let fields = item.fields.iter().map(|field| Field {
                    name: text(&field.ident),
                    docs: docs(&field.attrs),
                    ty: field.ty.clone(),
                    default: default(&field.attrs, "default"),
                });
                self.records.insert(text(&item.ident), (docs(&item.attrs), fields.collect()));
            }
            Item::Enum(item) if is_exported(&item.attrs, "Enum") => {
                let variants = item.variants.iter().map(|variant| text(&variant.ident));
                self.enums.insert(text(&item.ident), (docs(&item.attrs), variants.collect()));
            }
            Item::Struct(item) if is_exported(&item.attrs, "Object") => {
                self.objects.entry(text(&item.ident)).or_default().0 = docs(&item.attrs);
            }
            Item::Impl(block) if is_exported(&block.attrs, "export") => {
                let methods = block.items.iter().filter_map(|item| match item {
                    syn::ImplItem::Fn(item) if is_compiled(&item.attrs) => {
                        Some(Function::new(&item.attrs, &item.sig))
                    }
                    _ => None,
                });
                self.objects.entry(text(&block.self_ty)).or_default().1.extend(methods);
            }
            Item::Trait(item) if is_exported(&item.attrs, "export") => {
                let methods = item.items.iter().filter_map(|item| match item {
                    syn::TraitItem::Fn(item) => Some(Function::new(&item.attrs, &item.sig)),
                    _ => None,
                });
                self.callbacks.insert(text(&item.ident), (docs(&item.attrs), methods.collect()));
            }
            Item::Fn(item) if is_exported(&item.attrs, "export") => {
                self.functions.push(Function::new(&item.attrs, &item.sig));
            }
            _ => {}
        }
    }
}

impl Function {
    fn new(attributes: &[Attribute], signature: &syn::Signature) -> Self {
        let parameters = signature.inputs.iter().filter_map(|input| {
            let FnArg::Typed(input) = input else { return None };
            let (name, ty) = (text(&input.pat), (*input.ty).clone());
            Some(Field { default: default(attributes, &name), name, docs: String::new(), ty })
        });
        Self {
            name: text(&signature.ident),
            docs: docs(attributes),
            signature: signature.clone(),
            parameters: parameters.collect(),
            output: match &signature.output {
                syn::ReturnType::Type(_, output) => (**output).clone(),
                syn::ReturnType::Default => syn::parse_quote!(()),
            },
        }
    }

    pub(crate) fn is_async(&self) -> bool {
        self.signature.asyncness.is_some()
    }

    pub(crate) fn has_self(&self) -> bool {
        self.signature.receiver().is_some()
    }
}

/// Splits a type into its name and its arguments. The name of a reference is `&`.
pub(crate) fn split(ty: &Type) -> (String, Vec<&Type>) {
    match ty {
        Type::Reference(reference) => ("&".into(), vec![&reference.elem]),
        Type::TraitObject(object) => (text(&object.bounds), Vec::new()),
        Type::Path(path) if let Some(last) = path.path.segments.last() => {
            let mut types = Vec::new();
            if let PathArguments::AngleBracketed(list) = &last.arguments {
                for argument in &list.args {
                    if let GenericArgument::Type(ty) = argument {
                        types.push(ty);
                    }
                }
            }
            (text(&last.ident), types)
        }
        _ => (text(ty), Vec::new()),
    }
}

pub(crate) fn text(tokens: &impl ToTokens) -> String {
    tokens.to_token_stream().to_string()
}

/// All attributes except the documentation, without spaces.
fn compact(attributes: &[Attribute]) -> String {
    let others = attributes.iter().filter(|attribute| !attribute.path().is_ident("doc"));
    others.map(text).collect::<String>().replace(' ', "")
}

fn has(attributes: &[Attribute], part: &str) -> bool {
    compact(attributes).contains(part)
}

fn is_exported(attributes: &[Attribute], kind: &str) -> bool {
    has(attributes, &format!("uniffi::{kind}")) && is_compiled(attributes)
}

/// The facade has two conditions: the platform, and the feature `full`.
fn is_compiled(attributes: &[Attribute]) -> bool {
    let is_native = has(attributes, "#[cfg(not(");
    let needs_full = has(attributes, "#[cfg(feature=\"full\")]");
    let is_full = env::var_os("CARGO_FEATURE_FULL").is_some();
    !is_native && (is_full || !needs_full)
}

/// Reads `KEY` or `KEY = LITERAL`, as in `uniffi(default = 0)` and `uniffi::method(default(take = None))`.
fn default(attributes: &[Attribute], key: &str) -> Option<String> {
    let attributes = compact(attributes);
    let (_, arguments) = attributes.rsplit_once("uniffi")?;
    let mut parts = arguments.split(['(', ',', ')']).skip(1);
    parts.find_map(|part| match part.strip_prefix(key)? {
        "" | "=[]" => Some("Default::default()".into()),
        rest if rest.starts_with("=\"") => Some(format!("{}.into()", &rest[1..])),
        rest => rest.strip_prefix('=').map(Into::into),
    })
}

fn docs(attributes: &[Attribute]) -> String {
    let lines = attributes.iter().filter_map(|attribute| match &attribute.meta {
        Meta::NameValue(syn::MetaNameValue { value: Expr::Lit(line), .. }) => match &line.lit {
            Lit::Str(line) => Some(line.value()),
            _ => None,
        },
        _ => None,
    });
    lines.collect()
}
