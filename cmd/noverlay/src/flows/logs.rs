//! Reads the records of each node's ovn-controller container.

use std::collections::{BTreeMap, BTreeSet};

use futures::stream::{self, LocalBoxStream};
use futures::{AsyncBufReadExt, StreamExt};
use k8s_openapi::api::core::v1::Pod;
use k8s_openapi::jiff::Timestamp;
use kube::api::{Api, LogParams};

use super::record::Record;
use crate::snapshot::NAMESPACE;
use crate::source::cluster::Cluster;
use crate::source::one_line;

const CONTAINER: &str = "controller";

pub(super) enum Item {
    Record(Record),
    /// Why the log may lack records from the requested time.
    Gap(String),
    /// The last item of a node's stream.
    End(String, Option<anyhow::Error>),
    Forbidden(String),
}

/// Opens one stream for each node, and continues an ended one after its last record.
pub(super) struct Readers {
    start: Timestamp,
    follow: bool,
    open: BTreeSet<String>,
    last: BTreeMap<String, Timestamp>,
}

impl Readers {
    pub(super) fn new(start: Timestamp, follow: bool) -> Self {
        Self {
            start,
            follow,
            open: BTreeSet::new(),
            last: BTreeMap::new(),
        }
    }

    /// Takes pairs of a node and its pod, and returns the streams of the nodes that have none.
    pub(super) fn open<'a, 'b>(
        &mut self,
        cluster: &'a Cluster,
        pods: impl Iterator<Item = (&'b String, &'b String)>,
    ) -> Vec<LocalBoxStream<'a, Item>> {
        let new = pods.filter(|(node, _)| self.open.insert((*node).clone()));
        new.map(|(node, pod)| {
            let after = self.last.get(node).copied().unwrap_or(self.start);
            stream::once(read(cluster, node.clone(), pod.clone(), after, self.follow))
                .flatten()
                .boxed_local()
        })
        .collect()
    }

    pub(super) fn note(&mut self, item: &Item) {
        match item {
            Item::Record(record) => self.last.extend([(record.node.clone(), record.time)]),
            Item::End(node, _) => self.open.retain(|name| name != node),
            Item::Gap(_) | Item::Forbidden(_) => {}
        }
    }
}

async fn read(
    cluster: &Cluster,
    node: String,
    pod: String,
    after: Timestamp,
    follow: bool,
) -> LocalBoxStream<'_, Item> {
    let params = LogParams {
        container: Some(CONTAINER.to_owned()),
        // The request has whole seconds, and must not round up.
        since_time: Timestamp::from_second(after.as_second()).ok(),
        timestamps: true,
        follow,
        ..LogParams::default()
    };
    let api = Api::<Pod>::namespaced(cluster.client.clone(), NAMESPACE);
    let only = |item| stream::iter([item]).boxed_local();
    let lines = match cluster.limited(api.log_stream(&pod, &params)).await {
        Ok(Ok(log)) => Box::pin(log.lines()),
        Ok(Err(kube::Error::Api(status))) if status.code == 403 => {
            return only(Item::Forbidden(status.message.clone()));
        }
        Ok(Err(error)) => return only(Item::End(node, Some(cluster.describe(error)))),
        Err(error) => return only(Item::End(node, Some(error))),
    };
    // It is checked second, so that a rotation in between causes a warning instead of hiding a gap.
    let gap = gap(cluster, &api, [&node, &pod], after)
        .await
        .map(Item::Gap);
    let items = stream::unfold(Some((lines, node)), move |state| async move {
        let (mut lines, node) = state?;
        loop {
            let next = if follow {
                Ok(lines.next().await)
            } else {
                cluster.limited(lines.next()).await
            };
            match next.and_then(|line| Ok(line.transpose()?)) {
                Ok(Some(line)) => {
                    if let Some(record) =
                        Record::parse(&node, &line).filter(|record| record.time > after)
                    {
                        return Some((Item::Record(record), Some((lines, node))));
                    }
                }
                // A followed log is opened again.
                end => return Some((Item::End(node, end.err().filter(|_| !follow)), None)),
            }
        }
    });
    stream::iter(gap).chain(items).boxed_local()
}

/// The kubelet serves only the current file of the current container.
async fn gap(
    cluster: &Cluster,
    api: &Api<Pod>,
    [node, pod]: [&str; 2],
    after: Timestamp,
) -> Option<String> {
    let params = LogParams {
        container: Some(CONTAINER.to_owned()),
        timestamps: true,
        // Enough for the first line's timestamp.
        limit_bytes: Some(40),
        ..LogParams::default()
    };
    let head = match cluster.call(api.logs(pod, &params)).await {
        Ok(head) => head,
        Err(error) => {
            return Some(format!(
                "cannot tell when the log of {node} starts: {}",
                one_line(&error)
            ));
        }
    };
    let start = match head.split(' ').next()?.parse::<Timestamp>() {
        Ok(start) if start <= after => return None,
        Ok(start) => format!("starts at {start:.0}, which is later than --since"),
        Err(_) => "is empty".to_owned(),
    };
    Some(format!(
        "the log of {node} {start}; any earlier records were lost when it was rotated or ovn-controller started"
    ))
}
