//! Creates the Secret with the managed fabric's generated password.
//! In: the fabric's planned settings. Out: the Secret, or a problem.
//! Invariant: an existing Secret is never changed or deleted, and only its metadata is read.
//! Not here: whether the fabric uses it (`plan_cluster::fabric`).

use std::fs::File;
use std::io::Read;

use anyhow::Context;
use k8s_openapi::api::core::v1::Secret;
use kube_edge::Writer;
use model::frr::GENERATED_SECRET;
use model::{ObjectKey, Problem};
use plan_cluster::world::FabricSettings;
use serde_json::json;

/// Returns a problem if the fabric needs the Secret and it may be missing.
pub(super) async fn ensure_secret(
    writer: &Writer,
    fabric: Option<&FabricSettings>,
) -> Option<Problem> {
    let fabric = fabric.filter(|f| f.password_secret.as_deref() == Some(GENERATED_SECRET))?;
    let key = ObjectKey::new(&fabric.namespace, GENERATED_SECRET);
    let error = create(writer, &key).await.err()?;
    let text = format!(
        "{error:#}; [bgp-managed] generate-password needs the Role noverlay-generated-bgp in this namespace"
    );
    Some(Problem::new(format!("Secret/{key}"), "SecretMissing", text))
}

async fn create(writer: &Writer, key: &ObjectKey) -> anyhow::Result<()> {
    let password = generate().context("cannot read /dev/urandom")?;
    let fields = json!({"type": "kubernetes.io/basic-auth", "stringData": {"password": password}});
    if writer.create_if_absent::<Secret>(key, fields).await? {
        tracing::info!(secret = %key, "generated a password for the managed BGP fabric");
    }
    Ok(())
}

fn generate() -> std::io::Result<String> {
    let mut bytes = [0; 16];
    File::open("/dev/urandom")?.read_exact(&mut bytes)?;
    Ok(format!("{:032x}", u128::from_be_bytes(bytes)))
}

#[cfg(test)]
mod tests {
    use http::{Request, Response};
    use kube::client::Body;

    use super::*;

    /// Answers with these status codes. Returns whether `create` succeeded, and the passwords that it sent.
    async fn run(codes: &[u16]) -> (bool, Vec<String>) {
        let (service, mut server) = tower_test::mock::pair::<Request<Body>, Response<Body>>();
        let writer = Writer::new(kube::Client::new(service, "default"), "test");
        let answers = async {
            let mut passwords = Vec::new();
            for code in codes {
                let (request, reply) = server.next_request().await.unwrap();
                if request.method() == http::Method::POST {
                    let body = request.into_body().collect_bytes().await.unwrap();
                    let secret: Secret = serde_json::from_slice(&body).unwrap();
                    passwords.push(api::decode_secret(&secret).unwrap());
                }
                let body = json!({"metadata": {}, "status": "Failure", "code": code});
                let body = Body::from(body.to_string().into_bytes());
                reply.send_response(Response::builder().status(*code).body(body).unwrap());
            }
            passwords
        };
        let key = ObjectKey::new("frr", GENERATED_SECRET);
        let (result, passwords) = tokio::join!(create(&writer, &key), answers);
        assert_eq!(usize::try_from(writer.count()).unwrap(), passwords.len());
        (result.is_ok(), passwords)
    }

    #[tokio::test]
    async fn only_a_secret_that_is_known_to_be_absent_is_created() {
        assert_eq!(run(&[200]).await, (true, Vec::new()));
        assert_eq!(run(&[403]).await, (false, Vec::new()));
        assert!(!run(&[404, 403]).await.0);
        let (created, raced) = (run(&[404, 201]).await, run(&[404, 409]).await);
        assert!(created.0 && raced.0);
        assert_eq!(created.1[0].len(), 32);
        assert_ne!(created.1, raced.1);
    }
}
