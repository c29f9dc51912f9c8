//! Evaluates the CEL rules of a schema (`x-kubernetes-validations`).
//! In: a field. Out: a violation for each rule that is false or cannot be evaluated.
//! Not here: Kubernetes' additions to CEL (`functions`), cost limits.

use std::collections::HashMap;
use std::collections::hash_map::Entry;

use cel::{Context, Program};
use serde_json::Value;

use crate::schema::Field;
use crate::{Cause, Violation, functions};

/// The evaluator. It compiles a rule when it is first needed.
pub(crate) struct Rules {
    context: Context<'static, 'static>,
    programs: HashMap<String, Program>,
    /// Results by rule and string. A dump repeats the same few timers for every neighbor.
    results: HashMap<(String, String), Result<bool, String>>,
}

impl Default for Rules {
    fn default() -> Self {
        Self {
            context: functions::context(),
            programs: HashMap::new(),
            results: HashMap::new(),
        }
    }
}

impl Rules {
    pub(crate) fn check(&mut self, field: &Field<'_>, out: &mut Vec<Violation>) {
        let rules = field.schema.get("x-kubernetes-validations");
        for entry in rules.and_then(Value::as_array).into_iter().flatten() {
            let text = |key: &str| entry.get(key).and_then(Value::as_str);
            let rule = text("rule").unwrap_or_default();
            // A transition rule applies only to updates.
            if rule.contains("oldSelf") && field.old.is_none() {
                continue;
            }
            let detail = match self.cached(rule, field) {
                Ok(true) => continue,
                Ok(false) if field.value.is_string() => format!(" (found {})", field.shown()),
                Ok(false) => String::new(),
                Err(error) => format!(" ({error})"),
            };
            let message =
                text("message").map_or_else(|| format!("failed rule: {rule}"), str::to_owned);
            out.push(Violation::new(
                Cause::Invalid,
                &field.path,
                message + &detail,
            ));
        }
    }

    fn cached(&mut self, rule: &str, field: &Field<'_>) -> Result<bool, String> {
        let Some(text) = field.value.as_str().filter(|_| field.old.is_none()) else {
            return self.evaluate(rule, field.value, field.old);
        };
        let key = (rule.to_owned(), text.to_owned());
        if let Some(result) = self.results.get(&key) {
            return result.clone();
        }
        let result = self.evaluate(rule, field.value, None);
        self.results.insert(key, result.clone());
        result
    }

    pub(crate) fn evaluate(
        &mut self,
        rule: &str,
        value: &Value,
        old: Option<&Value>,
    ) -> Result<bool, String> {
        let program = match self.programs.entry(rule.to_owned()) {
            Entry::Occupied(entry) => entry.into_mut(),
            Entry::Vacant(entry) => {
                entry.insert(Program::compile(rule).map_err(|error| error.to_string())?)
            }
        };
        let mut scope = self.context.new_inner_scope();
        scope.add_variable_from_value("self", convert(value));
        if let Some(old) = old {
            scope.add_variable_from_value("oldSelf", convert(old));
        }
        let result = program.execute(&scope).map_err(|error| error.to_string())?;
        Ok(result == cel::Value::Bool(true))
    }
}

/// The library's own conversion makes positive integers `uint`. In Kubernetes they are `int`.
fn convert(value: &Value) -> cel::Value {
    match value {
        Value::Null => cel::Value::Null,
        Value::Bool(value) => cel::Value::Bool(*value),
        Value::Number(number) => match number.as_i64() {
            Some(integer) => cel::Value::Int(integer),
            None => cel::Value::Float(number.as_f64().unwrap_or_default()),
        },
        Value::String(text) => text.as_str().into(),
        Value::Array(list) => list.iter().map(convert).collect::<Vec<_>>().into(),
        Value::Object(map) => {
            let entries = map.iter().map(|(key, value)| (key.clone(), convert(value)));
            entries.collect::<HashMap<_, _>>().into()
        }
    }
}
