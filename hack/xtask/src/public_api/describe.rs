//! Describes items and their members as text.
//! Invariant: parameter names, formatting and the module through which a type is named do not appear.

#![expect(clippy::wildcard_enum_match_arm, reason = "syn's enums are open")]

use quote::ToTokens;
use syn::punctuated::Punctuated;
use syn::visit_mut::{self, VisitMut};
use syn::{
    Attribute, Fields, FnArg, ImplItem, Item, ItemImpl, Path, Signature, Token, TraitItem, Type,
};

use crate::modules::is_public;

/// An item's kind or signature, and what to append to its path for each member.
pub(super) fn item(item: &Item) -> Option<(String, Vec<String>)> {
    let mut members = Vec::new();
    let kind = match item {
        Item::Fn(item) => signature(&item.sig),
        Item::Const(item) => format!("const {}", type_name(&item.ty)),
        Item::Static(item) => format!("static {}", type_name(&item.ty)),
        Item::Type(item) => format!("type {}", type_name(&item.ty)),
        Item::Struct(item) => {
            members.extend(derived(&item.attrs));
            members.extend(fields(&item.fields, false));
            "struct".to_owned()
        }
        Item::Enum(item) => {
            members.extend(derived(&item.attrs));
            for variant in &item.variants {
                let shape = match &variant.fields {
                    Fields::Unit => " variant".to_owned(),
                    Fields::Named(_) => " variant{}".to_owned(),
                    Fields::Unnamed(fields) => format!(" variant({})", fields.unnamed.len()),
                };
                let parts = fields(&variant.fields, true).chain([shape]);
                members.extend(parts.map(|part| format!("::{}{part}", variant.ident)));
            }
            "enum".to_owned()
        }
        Item::Trait(item) => {
            members.extend(item.items.iter().filter_map(|member| match member {
                TraitItem::Fn(it) => Some(method(&it.sig)),
                TraitItem::Const(it) => Some(constant(&it.ident, &it.ty)),
                TraitItem::Type(it) => Some(format!("::{} type", it.ident)),
                _ => None,
            }));
            "trait".to_owned()
        }
        _ => return None,
    };
    Some((kind, members))
}

/// The members that an `impl` block adds to its type.
pub(super) fn implemented(block: &ItemImpl) -> Vec<String> {
    if let Some((name, _)) = &block.trait_ {
        return vec![implements(name.clone())];
    }
    let members = block.items.iter().filter_map(|member| match member {
        ImplItem::Fn(it) if is_public(&it.vis) => Some(method(&it.sig)),
        ImplItem::Const(it) if is_public(&it.vis) => Some(constant(&it.ident, &it.ty)),
        _ => None,
    });
    members.collect()
}

fn derived(attributes: &[Attribute]) -> impl Iterator<Item = String> {
    let derives = attributes.iter().filter(|a| a.path().is_ident("derive"));
    let lists =
        derives.flat_map(|a| a.parse_args_with(Punctuated::<Path, Token![,]>::parse_terminated));
    lists.flatten().map(implements)
}

fn implements(mut name: Path) -> String {
    Unqualify.visit_path_mut(&mut name);
    // A derive does not spell out the lifetime.
    format!(" impl {}", text(&name).replace("<'de>", ""))
}

fn fields(fields: &Fields, all_are_public: bool) -> impl Iterator<Item = String> {
    let named = fields.iter().zip(fields.members());
    let public = named.filter(move |(field, _)| all_are_public || is_public(&field.vis));
    public.map(|(field, name)| format!(".{} {}", text(&name), type_name(&field.ty)))
}

fn method(method: &Signature) -> String {
    format!("::{} {}", method.ident, signature(method))
}

fn constant(name: &syn::Ident, kind: &Type) -> String {
    format!("::{name} const {}", type_name(kind))
}

fn signature(signature: &Signature) -> String {
    let mut signature = signature.clone();
    Unqualify.visit_signature_mut(&mut signature);
    let Signature {
        asyncness,
        generics,
        inputs,
        output,
        ..
    } = &signature;
    let inputs = inputs.iter().map(|input| match input {
        FnArg::Receiver(receiver) => {
            let mut receiver = receiver.clone();
            receiver.mutability = None;
            receiver.to_token_stream()
        }
        FnArg::Typed(input) => input.ty.to_token_stream(),
    });
    let bounds = &generics.where_clause;
    text(&quote::quote!(#asyncness fn #generics (#(#inputs),*) #output #bounds))
}

fn type_name(name: &Type) -> String {
    let mut name = name.clone();
    Unqualify.visit_type_mut(&mut name);
    text(&name)
}

/// Tokens without trailing commas, and with spaces only between words and after commas.
fn text(tokens: &impl ToTokens) -> String {
    let is_word = |c: char| c.is_alphanumeric() || c == '_';
    let mut text = String::new();
    for token in tokens.to_token_stream().to_string().split_whitespace() {
        if text.ends_with(is_word) && token.starts_with(is_word) {
            text.push(' ');
        }
        text.push_str(token);
    }
    let text = text.replace(",>", ">").replace(",)", ")");
    text.trim_end_matches(',').replace(',', ", ")
}

/// Removes the leading modules from paths.
struct Unqualify;

impl VisitMut for Unqualify {
    fn visit_path_mut(&mut self, path: &mut Path) {
        let is_module = |s: &&syn::PathSegment| s.ident.to_string().starts_with(char::is_lowercase);
        let leading = path
            .segments
            .iter()
            .take(path.segments.len().saturating_sub(1));
        let modules = leading.take_while(is_module).count();
        path.segments = path.segments.iter().skip(modules).cloned().collect();
        path.leading_colon = None;
        visit_mut::visit_path_mut(self, path);
    }
}
