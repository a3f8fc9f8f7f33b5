import io.kubernetes.client.custom.V1Patch;
import io.kubernetes.client.informer.*;
import io.kubernetes.client.openapi.ApiClient;
import io.kubernetes.client.openapi.models.*;
import io.kubernetes.client.util.ClientBuilder;
import io.kubernetes.client.util.generic.GenericKubernetesApi;
import java.time.Duration;

/** An informer of the official Java client. */
public class Official {
  public static void main(String[] args) throws Exception {
    String name = System.getenv("NAME");
    ClientBuilder builder = ClientBuilder.cluster();
    if (name.endsWith("-cured")) builder.setPingInterval(Duration.ofSeconds(15));
    ApiClient client = builder.build();
    var maps = new GenericKubernetesApi<>(V1ConfigMap.class, V1ConfigMapList.class, "", "v1", "configmaps", client);
    var secrets = new GenericKubernetesApi<>(V1Secret.class, V1SecretList.class, "", "v1", "secrets", client);
    var factory = new SharedInformerFactory(client);
    factory.sharedIndexInformerFor(maps, V1ConfigMap.class, 0, "default").addEventHandler(new ResourceEventHandler<>() {
      public void onAdd(V1ConfigMap map) {
        if (!map.getMetadata().getName().equals("word")) return;
        String patch = "{\"metadata\":{\"annotations\":{\"" + name + "\":\"" + map.getData().get("word") + "\"}}}";
        secrets.patch("default", "echo", V1Patch.PATCH_FORMAT_JSON_MERGE_PATCH, new V1Patch(patch));
      }
      public void onUpdate(V1ConfigMap old, V1ConfigMap map) { onAdd(map); }
      public void onDelete(V1ConfigMap map, boolean unknown) {}
    });
    factory.startAllRegisteredInformers();
    Thread.currentThread().join();
  }
}
