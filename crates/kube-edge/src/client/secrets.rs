//! Replaces the errors of `kube` that quote credentials.
//! In: an error about a kubeconfig or a login. Out: one that is safe to print.
//! Invariant: no result contains a login program's arguments, variables or output, or text from a kubeconfig.

use kube::client::{AuthError, RustlsTlsError};
use kube::config::{KubeconfigError, LoadDataError};
use tower::BoxError;

/// The position of a syntax error, without the lines around it. `None` for other errors.
#[must_use]
pub fn syntax_error(error: &KubeconfigError) -> Option<String> {
    let KubeconfigError::Parse(cause) = error else {
        return None;
    };
    let at = cause.location();
    let at = at.map(|at| format!(" at line {}, column {}", at.line(), at.column()));
    Some(format!(
        "invalid YAML or a value of the wrong type{}",
        at.unwrap_or_default()
    ))
}

pub(super) fn kubeconfig(error: &KubeconfigError, file: &str) -> Option<KubeconfigError> {
    let cause = std::io::Error::other(syntax_error(error)?);
    Some(KubeconfigError::ReadConfig(cause, file.into()))
}

/// For errors of building a client.
pub(super) fn client(error: kube::Error) -> kube::Error {
    let mut causes = std::iter::successors(Some(&error as &dyn std::error::Error), |e| e.source());
    let safe = causes.find_map(|cause| {
        if let Some(RustlsTlsError::InvalidIdentityPem(_)) = cause.downcast_ref() {
            return Some("the client certificate or key is not valid PEM".to_owned());
        }
        // The field may contain the key itself instead of a path.
        if let Some(KubeconfigError::LoadClientKey(LoadDataError::ReadFile(cause, _))) =
            cause.downcast_ref()
        {
            return Some(format!(
                "cannot read the file that client-key names: {cause}"
            ));
        }
        login(cause.downcast_ref()?)
    });
    safe.map_or(error, |text| kube::Error::Service(text.into()))
}

/// For errors of a request, which may renew a token.
pub(super) fn request(error: BoxError) -> BoxError {
    let safe = error.downcast_ref().and_then(login);
    safe.map_or(error, BoxError::from)
}

fn login(error: &AuthError) -> Option<String> {
    if let AuthError::AuthExecRun { out, .. } = error {
        return Some(format!(
            "the kubeconfig's login program failed with {}",
            out.status
        ));
    }
    matches!(error, AuthError::AuthExecParse(_))
        .then(|| "the kubeconfig's login program did not print an ExecCredential".to_owned())
}
