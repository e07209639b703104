import static java.util.concurrent.TimeUnit.*;

import java.io.*;
import java.net.*;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.*;
import java.util.concurrent.*;
import java.util.concurrent.atomic.AtomicBoolean;
import org.apache.mesos.Log;
import org.apache.mesos.Log.*;
import org.apache.mesos.state.*;
import org.apache.zookeeper.*;

/** Tests of the replicated log. */
class Logs {
  static final String SERVER = States.SERVER;
  static final int LARGE = 2_500_000;

  static Log open(String node, String folder) {
    return new Log(2, folder, SERVER, 1, MINUTES, node);
  }

  static Log open(String name) {
    return open("/logs/" + name, name);
  }

  static State openState(String name) {
    return new LogState(SERVER, 1, MINUTES, "/logs/" + name, 2, name);
  }

  static Log.Writer elect(Log log) {
    return new Log.Writer(log, 1, MINUTES, 3);
  }

  static Position at(long position) {
    return new Position(position);
  }

  static long number(Position position) {
    return java.nio.ByteBuffer.wrap(position.identity()).getLong();
  }

  static byte[] data(long seed, int size) {
    byte[] data = new byte[size];
    new Random(seed).nextBytes(data);
    return data;
  }

  static List<Entry> readAll(Log log) throws Exception {
    var reader = new Log.Reader(log);
    return reader.read(reader.beginning(), reader.ending(), 1, MINUTES);
  }

  static ZooKeeper client() throws Exception {
    return new ZooKeeper(SERVER, 60_000, event -> {});
  }

  /** Waits until the nodes of truncated entries are gone. */
  static void awaitNodes(String name, int most) throws Exception {
    try (var client = client()) {
      var changed = new Semaphore(0);
      while (client.getChildren("/logs/" + name + "/mezzo-log", event -> changed.release()).size() > most) {
        assert changed.tryAcquire(2, MINUTES) : "truncated entries are still there";
      }
    }
  }

  static void positions() throws Exception {
    Log log = open("positions");
    var reader = new Log.Reader(open("/logs/positions/", "elsewhere"));
    assert reader.ending().equals(at(0)) && readAll(log).isEmpty();
    var writer = elect(log);
    int[] sizes = {0, 1, 512 << 10, (512 << 10) + 1, 1 << 20, LARGE};
    for (int i = 0; i < sizes.length; i++) {
      Position p = writer.append(data(i, sizes[i]), 1, MINUTES);
      assert p.equals(at(i + 1)) && reader.catchup(1, MINUTES).equals(p);
      Entry entry = reader.read(p, p, 1, MINUTES).get(0);
      assert entry.position.equals(p) && Arrays.equals(entry.data, data(i, sizes[i]));
    }
    assert readAll(log).size() == sizes.length;
    Runner.fails(OperationFailedException.class, "past the end", () -> reader.read(at(1), at(7), 1, MINUTES));
    Runner.fails(OperationFailedException.class, "backward", () -> reader.read(at(2), at(1), 1, MINUTES));
    Runner.fails(NullPointerException.class, "", () -> writer.append(null, 1, MINUTES));
    Runner.fails(UnsupportedOperationException.class, "ZooKeeper", () -> new Log(1, "log", Set.of()));
  }

  static void truncation() throws Exception {
    Log log = open("truncation");
    var writer = elect(log);
    var reader = new Log.Reader(log);
    Position dropped = writer.append(data(0, LARGE), 1, MINUTES), kept = writer.append(data(1, 10), 1, MINUTES);
    Runner.fails(WriterFailedException.class, "past the end", () -> writer.truncate(at(99), 1, MINUTES));
    Position end = writer.truncate(kept, 1, MINUTES);
    assert reader.ending().equals(end) && reader.read(end, end, 1, MINUTES).isEmpty();
    writer.truncate(dropped, 1, MINUTES);
    assert reader.beginning().equals(kept) && readAll(log).size() == 1 && Arrays.equals(readAll(log).get(0).data, data(1, 10));
    Runner.fails(OperationFailedException.class, "truncated", () -> reader.read(dropped, kept, 1, MINUTES));
    awaitNodes("truncation", 5);
  }

  static void fencing() throws Exception {
    Log log = open("fencing");
    var old = elect(log);
    Position first = old.append(data(0, 10), 1, MINUTES);
    var next = elect(open("fencing"));
    Runner.fails(WriterFailedException.class, "another writer", () -> old.append(data(1, 10), 1, MINUTES));
    elect(log);
    Runner.fails(WriterFailedException.class, "another writer", () -> next.truncate(first, 1, MINUTES));
    Runner.fails(WriterFailedException.class, "another writer", () -> old.append(data(1, LARGE), 1, MINUTES));
    assert new Log.Reader(log).ending().equals(first);
  }

  /** Relays one direction of a connection, and hangs up instead if cut is set. */
  static void relay(Socket from, Socket to, AtomicBoolean cut) {
    var thread = new Thread(() -> {
      try (from; to) {
        byte[] buffer = new byte[1 << 16];
        for (int n; (n = from.getInputStream().read(buffer)) > 0 && !cut.getAndSet(false); ) {
          to.getOutputStream().write(buffer, 0, n);
        }
      } catch (IOException expected) {
        // The other direction has hung up.
      }
    });
    thread.setDaemon(true);
    thread.start();
  }

  static void lostAnswers() throws Exception {
    AtomicBoolean request = new AtomicBoolean(), answer = new AtomicBoolean();
    try (var proxy = new ServerSocket(0, 10, InetAddress.getByName("127.0.0.1"))) {
      new Thread(new FutureTask<Void>(() -> {
        while (true) {
          Socket client = proxy.accept(), server = new Socket("127.0.0.1", Integer.parseInt(SERVER.split(":")[1]));
          relay(client, server, request);
          relay(server, client, answer);
        }
      })).start();
      var writer = elect(new Log(2, "lost", "127.0.0.1:" + proxy.getLocalPort(), 1, MINUTES, "/logs/lost"));
      answer.set(true);
      assert writer.append(data(1, 10), 1, MINUTES).equals(at(1));
      request.set(true);
      assert writer.append(data(2, 10), 1, MINUTES).equals(at(2));
      answer.set(true);
      assert writer.append(data(3, LARGE), 1, MINUTES).equals(at(3));
    }
    List<Entry> entries = readAll(open("lost"));
    assert entries.size() == 3 && Arrays.equals(entries.get(2).data, data(3, LARGE));
  }

  static void credentials() throws Exception {
    var writer = elect(new Log(2, "guarded", SERVER, 1, MINUTES, "/logs/guarded", "digest", "me:secret".getBytes()));
    var stranger = elect(open("guarded"));
    Runner.fails(WriterFailedException.class, "not authenticated", () -> stranger.append(data(0, 1), 1, MINUTES));
    writer.append(data(0, 1), 1, MINUTES);
    assert readAll(open("guarded")).size() == 1;
  }

  /** A log that exists somewhere else, or did, must not look empty. */
  static void neverEmpty() throws Exception {
    Runner.fails(IllegalArgumentException.class, "has a replica of Mesos's log", () -> open("used"));
    Runner.fails(IllegalArgumentException.class, "has a replica of Mesos's log", () -> openState("used"));
    Files.delete(Path.of("used/CURRENT"));
    Runner.fails(IllegalArgumentException.class, "unreadable replica", () -> open("used"));
    elect(open("initialized")).append(data(0, 1), 1, MINUTES);
    assert readAll(open("initialized")).size() == 1;

    try (var client = client()) {
      client.create("/logs/running", new byte[0], ZooDefs.Ids.OPEN_ACL_UNSAFE, CreateMode.PERSISTENT);
      client.create("/logs/running/", "log-replica(1)@127.0.0.1:1".getBytes(), ZooDefs.Ids.OPEN_ACL_UNSAFE, CreateMode.EPHEMERAL_SEQUENTIAL);
      Runner.fails(WriterFailedException.class, "are running", () -> elect(open("running")).append(data(0, 1), 1, MINUTES));

      client.delete("/logs/initialized/mezzo-log/00000000000000000001", -1);
      Runner.fails(OperationFailedException.class, "missing", () -> readAll(open("initialized")));
      ZKUtil.deleteRecursive(client, "/logs/initialized");
    }
    Runner.fails(IllegalStateException.class, "has lost the log", () -> readAll(open("initialized")));
    Runner.fails(ExecutionException.class, "has lost the log", () -> openState("initialized").names().get());
    Runner.fails(ExecutionException.class, "another program", () -> openState("fencing").names().get());
  }

  static void state() throws Exception {
    State old = openState("state"), next = openState("state");
    States.check(old, old);
    Variable v = old.fetch("large").get();
    for (int i = 0; i < 6; i++) {
      v = old.store(v.mutate(data(i, 1 << 20))).get();
    }
    assert number(new Log.Reader(open("state")).beginning()) > 20 : "the log wasn't compacted";

    assert Arrays.equals(next.fetch("large").get().value(), data(5, 1 << 20));
    assert next.fetch("counter").get().value().length == 20 && next.fetch("ä").get().value().length == 0;
    assert old.store(v.mutate(data(6, 1))).get() == null : "the old writer wasn't fenced";
    assert old.store(v.mutate(data(7, 1))).get() != null : "it didn't become the writer again";
    assert !next.expunge(v).get() && Arrays.equals(next.fetch("large").get().value(), data(7, 1));
  }

  static byte[] entry(long position) {
    return data(position, position % 4 == 0 ? 1_200_000 : 100);
  }

  /** Another process, which appends and stores until it fails. It prints what was acknowledged. */
  public static void main(String[] args) throws Exception {
    Log log = open("/logs/crashes", "child");
    State state = openState("crashes-state");
    var writer = elect(log);
    Variable v = state.fetch("position").get();
    try {
      for (long p = number(new Log.Reader(log).ending()) + 1; ; p++) {
        assert writer.append(entry(p), 5, MINUTES).equals(at(p));
        v = state.store(v.mutate(Long.toString(p).getBytes())).get();
        System.out.println(p);
        System.in.read();
      }
    } catch (WriterFailedException e) {
      System.out.println(e.getMessage());
    }
  }

  /** Runs main. It stays at most a few entries ahead of the test, so that the log stays small. */
  static class Child {
    final String java = System.getProperty("java.home") + "/bin/java";
    final Process process = new ProcessBuilder(java, "-ea", "-cp", System.getProperty("java.class.path"), "-Dzookeeper=" + SERVER, "Logs")
        .redirectError(ProcessBuilder.Redirect.INHERIT).start();
    final BufferedReader out = new BufferedReader(new InputStreamReader(process.getInputStream()));
    long acknowledged;

    Child() throws IOException {
      allow(8);
    }

    void allow(int entries) throws IOException {
      process.getOutputStream().write(new byte[entries]);
      process.getOutputStream().flush();
    }

    void await(int entries) throws IOException {
      allow(entries);
      for (int i = 0; i < entries; i++) {
        acknowledged = Long.parseLong(out.readLine());
      }
    }

    /** Waits for the end of its output, and returns what wasn't a position. */
    String finish() throws IOException {
      String rest = "";
      for (String line; (line = out.readLine()) != null; ) {
        if (line.matches("\\d+")) {
          acknowledged = Long.parseLong(line);
        } else {
          rest += line;
        }
      }
      return rest;
    }

    void check() throws Exception {
      List<Entry> entries = readAll(open("crashes"));
      assert entries.size() >= acknowledged && entries.size() <= acknowledged + 1 : entries.size() + " of " + acknowledged;
      for (int i = 0; i < entries.size(); i++) {
        assert entries.get(i).position.equals(at(i + 1)) && Arrays.equals(entries.get(i).data, entry(i + 1)) : i + 1;
      }
      assert Long.parseLong(new String(openState("crashes-state").fetch("position").get().value())) >= acknowledged;
    }
  }

  static void crashes() throws Exception {
    var killed = new Child();
    killed.await(3); // the next entry is large
    killed.process.toHandle().destroyForcibly();
    killed.finish();
    killed.check();

    Log log = open("outage");
    var writer = elect(log);
    var child = new Child();
    child.await(3);
    Runner.ask("kill zookeeper");
    Runner.fails(TimeoutException.class, "", () -> writer.append(data(0, 1), 10, MILLISECONDS));
    Runner.fails(TimeoutException.class, "", () -> new Log.Reader(log).read(at(0), at(0), 10, MILLISECONDS));
    Runner.fails(WriterFailedException.class, "wasn't elected", () -> new Log.Writer(log, 10, MILLISECONDS, 2).append(data(0, 1), 1, MINUTES));
    Runner.ask("start zookeeper");
    child.await(12);

    elect(open("crashes"));
    Position end = new Log.Reader(open("crashes")).ending();
    child.process.getOutputStream().close();
    assert child.finish().contains("another writer") && number(end) == child.acknowledged;
    Runner.ask("kill zookeeper");
    Runner.ask("start zookeeper");
    child.check();
  }
}
