//! A watcher of kube-rs.
use futures::StreamExt;
use k8s_openapi::api::core::v1::{ConfigMap, Secret};
use kube::api::{Api, Patch};
use kube::runtime::{watcher, WatchStreamExt};

#[tokio::main(flavor = "current_thread")]
async fn main() {
    let name = std::env::var("NAME").unwrap();
    let mut config = kube::Config::incluster().unwrap();
    let mut watching = watcher::Config::default();
    if name.ends_with("-cured") {
        watching = watching.timeout(30);
        config.read_timeout = Some(std::time::Duration::from_secs(40));
    }
    let client = kube::Client::try_from(config).unwrap();
    let secrets: Api<Secret> = Api::default_namespaced(client.clone());
    let maps: Api<ConfigMap> = Api::default_namespaced(client);
    let mut changes = watcher(maps, watching).default_backoff().applied_objects().boxed();
    while let Some(change) = changes.next().await {
        if let Some(word) = change.ok().and_then(|map| map.data?.remove("word")) {
            let patch = serde_json::json!({"metadata": {"annotations": {&name: word}}});
            let _ = secrets.patch("echo", &Default::default(), &Patch::Merge(patch)).await;
        }
    }
}
