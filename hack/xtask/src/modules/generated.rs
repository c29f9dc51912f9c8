//! The public types that macros generate: kube's `CustomResource`, and `name_type!` in `model`. Other macros are not expanded.

use quote::ToTokens;
use syn::punctuated::Punctuated;
use syn::{Item, ItemMacro, ItemStruct, Meta, Token};

pub(super) fn items(items: &[Item]) -> syn::Result<Vec<Item>> {
    let (mut text, mut template) = (String::new(), String::new());
    for item in items {
        if let Item::Struct(spec) = item {
            text.extend(custom_resource(spec));
        } else if let Item::Macro(item) = item {
            if item.ident.as_ref().is_some_and(|name| name == "name_type") {
                template = body(item).unwrap_or_default();
            } else if item.mac.path.is_ident("name_type")
                && let Some(name) = item.mac.tokens.clone().into_iter().last()
            {
                text += &template.replace("$ name", &name.to_string());
            }
        }
    }
    Ok(syn::parse_file(&text)?.items)
}

/// The body of a macro's only rule, without the documentation that it forwards.
fn body(definition: &ItemMacro) -> Option<String> {
    let rule = definition.mac.tokens.to_string();
    let body = rule.split_once("=> {")?.1.rsplit_once('}')?.0;
    Some(body.replace("$ (# [$ doc]) *", ""))
}

fn custom_resource(spec: &ItemStruct) -> Option<String> {
    let option = |name: &str| {
        let attributes = spec.attrs.iter().filter(|a| a.path().is_ident("kube"));
        let lists = attributes
            .flat_map(|a| a.parse_args_with(Punctuated::<Meta, Token![,]>::parse_terminated));
        let option = lists.flatten().find(|meta| meta.path().is_ident(name))?;
        let value = option.require_name_value().ok()?.value.to_token_stream();
        Some(value.to_string().replace('"', ""))
    };
    let (kind, visibility) = (
        option("root").or_else(|| option("kind"))?,
        spec.vis.to_token_stream(),
    );
    let status = option("status").map(|status| format!("pub status: Option<{status}>"));
    let (spec, status) = (&spec.ident, status.unwrap_or_default());
    Some(format!(
        "{visibility} struct {kind} {{ pub spec: {spec}, {status} }}"
    ))
}
