import static java.nio.charset.StandardCharsets.UTF_8;

import com.google.gson.Gson;
import com.google.gson.JsonElement;
import com.google.gson.JsonObject;
import module java.base;
import module java.net.http;

/**
 * Runs five tasks and prints how they end, with nothing but the HTTP API, Java 25 and Gson.
 *
 * <pre>java -cp /usr/share/java/gson.jar FiveTasks.java [URL of a master]</pre>
 */
public class FiveTasks {
  static final int TASKS = 5;
  static final double CPUS = 0.1, MEM = 32;
  static final List<String> ALIVE = List.of("TASK_STAGING", "TASK_STARTING", "TASK_RUNNING");

  final Gson gson = new Gson();
  final HttpClient http =
      HttpClient.newBuilder().version(HttpClient.Version.HTTP_1_1).followRedirects(HttpClient.Redirect.NORMAL).build();
  final HttpRequest.Builder request =
      HttpRequest.newBuilder().headers("Content-Type", "application/json", "Accept", "application/json");
  final Map<String, String> ends = new HashMap<>(); // by task, because an update can come twice
  JsonElement frameworkId;
  int launched;

  void main(String[] args) throws Exception {
    System.exit(run(args.length > 0 ? args[0] : "http://127.0.0.1:5050") ? 0 : 1);
  }

  boolean run(String master) throws Exception {
    request.uri(URI.create(master + "/api/v1/scheduler"));
    var info = Map.of("name", "five-tasks-java", "user", System.getProperty("user.name"));
    var stream = call("SUBSCRIBE", Map.of("framework_info", info));
    request.header("Mesos-Stream-Id", stream.headers().firstValue("Mesos-Stream-Id").orElseThrow());
    while (ends.size() < TASKS) {
      var event = next(stream.body());
      switch (event.get("type").getAsString()) {
        case "SUBSCRIBED" -> frameworkId = event.getAsJsonObject("subscribed").get("framework_id");
        case "OFFERS" -> {
          for (var offer : event.getAsJsonObject("offers").getAsJsonArray("offers")) offered(offer.getAsJsonObject());
        }
        case "UPDATE" -> updated(event.getAsJsonObject("update").getAsJsonObject("status"));
        case "ERROR" -> throw new IOException(event.getAsJsonObject("error").get("message").getAsString());
        default -> {}
      }
    }
    call("TEARDOWN", null);
    return ends.values().stream().allMatch("TASK_FINISHED"::equals);
  }

  void offered(JsonObject offer) throws Exception {
    int room = (int) Math.min(amount(offer, "cpus") / CPUS, amount(offer, "mem") / MEM);
    var tasks = new ArrayList<>();
    while (launched < TASKS && tasks.size() < room) {
      tasks.add(Map.of(
          "name", "hello",
          "task_id", Map.of("value", "task-" + ++launched),
          "agent_id", offer.get("agent_id"),
          "command", Map.of("value", "echo hello"),
          "resources", List.of(scalar("cpus", CPUS), scalar("mem", MEM))));
    }
    var launch = Map.of("type", "LAUNCH", "launch", Map.of("task_infos", tasks));
    call("ACCEPT", Map.of("offer_ids", List.of(offer.get("id")), "operations", List.of(launch)));
  }

  void updated(JsonObject s) throws Exception {
    String task = s.getAsJsonObject("task_id").get("value").getAsString(), state = s.get("state").getAsString();
    if (!ALIVE.contains(state) && ends.putIfAbsent(task, state) == null) {
      IO.println(task + " " + state + " " + (s.has("message") ? s.get("message").getAsString() : ""));
    }
    if (s.has("uuid")) {
      call("ACKNOWLEDGE", Map.of("task_id", s.get("task_id"), "agent_id", s.get("agent_id"), "uuid", s.get("uuid")));
    }
  }

  static Object scalar(String name, double amount) {
    return Map.of("name", name, "type", "SCALAR", "scalar", Map.of("value", amount));
  }

  static double amount(JsonObject offer, String name) {
    for (var element : offer.getAsJsonArray("resources")) {
      var r = element.getAsJsonObject();
      if (r.get("name").getAsString().equals(name)) return r.getAsJsonObject("scalar").get("value").getAsDouble();
    }
    return 0;
  }

  HttpResponse<InputStream> call(String type, Object fields) throws Exception {
    var call = new HashMap<String, Object>(Map.of("type", type)); // Gson leaves out what is null
    call.put("framework_id", frameworkId);
    call.put(type.toLowerCase(Locale.ROOT), fields);
    request.POST(HttpRequest.BodyPublishers.ofString(gson.toJson(call)));
    var response = http.send(request.build(), HttpResponse.BodyHandlers.ofInputStream());
    if (response.statusCode() / 100 != 2) {
      throw new IOException(type + ": " + response.statusCode() + " " + new String(response.body().readAllBytes(), UTF_8));
    }
    return response;
  }

  /** Reads an event: its length in bytes, a line break, and JSON. */
  JsonObject next(InputStream in) throws IOException {
    int size = 0;
    for (int c = in.read(); c != '\n'; c = in.read()) {
      if (c < 0) throw new IOException("the event stream ended");
      size = 10 * size + c - '0';
    }
    return gson.fromJson(new String(in.readNBytes(size), UTF_8), JsonObject.class);
  }
}
