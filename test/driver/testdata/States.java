import static java.util.concurrent.TimeUnit.*;

import java.io.File;
import java.lang.reflect.Modifier;
import java.net.InetSocketAddress;
import java.nio.charset.StandardCharsets;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.*;
import java.util.concurrent.*;
import org.apache.mesos.state.*;
import org.apache.zookeeper.*;
import org.apache.zookeeper.server.*;

/** Tests of the state abstraction. */
class States {
  static final String SERVER = System.getProperty("zookeeper");

  /** Leaves the variable "counter" with 20 bytes. */
  static void check(State state, State rival) throws Exception {
    assert !state.names().get().hasNext();
    Variable empty = state.fetch("ä").get();
    assert empty.value().length == 0 && !state.expunge(empty).get();
    Variable stored = state.store(empty.mutate(new byte[] {0, -1})).get(1, MINUTES);
    assert Arrays.equals(rival.fetch("ä").get().value(), new byte[] {0, -1}) && empty.value().length == 0;
    assert rival.store(empty).get() == null && !rival.expunge(empty).get();
    assert state.names().get(1, MINUTES).next().equals("ä");
    assert state.expunge(stored).get(1, MINUTES) && !state.names().get().hasNext();
    Runner.fails(NullPointerException.class, "", () -> state.store(null));
    Runner.fails(IllegalStateException.class, "didn't create", () -> state.store(new InMemoryState().fetch("a").get()));

    var other = new FutureTask<>(() -> count(rival));
    new Thread(other).start();
    count(state);
    other.get();
    assert state.fetch("counter").get().value().length == 20;
  }

  static Void count(State state) throws Exception {
    for (int done = 0; done < 10; ) {
      Variable v = state.fetch("counter").get();
      done += state.store(v.mutate(new byte[v.value().length + 1])).get() == null ? 0 : 1;
    }
    return null;
  }

  static void levelDB() throws Exception {
    var state = new LevelDBState("leveldb");
    Runner.fails(IllegalArgumentException.class, "open LevelDB", () -> new LevelDBState("leveldb"));
    check(state, state);
  }

  /** The JVM ignores a finalizer that has no entry point. */
  static void entryPoints() throws Exception {
    String library = Files.readString(Path.of(System.getenv("MESOS_NATIVE_JAVA_LIBRARY")), StandardCharsets.ISO_8859_1);
    for (String name : "state.AbstractState state.LogState Log Log$Reader Log$Writer".split(" ")) {
      for (var method : Class.forName("org.apache.mesos." + name).getDeclaredMethods()) {
        String symbol = ("Java.org.apache.mesos." + name + "." + method.getName().replace("_", "_1")).replace('.', '_').replace("$", "_00024");
        assert !Modifier.isNative(method.getModifiers()) || library.contains(symbol) : symbol;
      }
    }
  }

  /** Each kind of future has its own entry points. */
  static void futures() throws Exception {
    State state = new LevelDBState("futures"), unreachable = new ZooKeeperState(SERVER, 1, MINUTES, "/futures");
    Variable v = state.fetch("a").get();
    for (Future<?> done : List.of(state.fetch("a"), state.store(v), state.expunge(v), state.names())) {
      assert done.get().getClass() == done.get(1, MINUTES).getClass() && done.isDone() && !done.cancel(true) && !done.isCancelled();
    }
    for (Future<?> waiting : List.of(unreachable.fetch("a"), unreachable.store(v), unreachable.expunge(v), unreachable.names())) {
      Runner.fails(TimeoutException.class, "", () -> waiting.get(1, MILLISECONDS));
      assert !waiting.isDone() && waiting.cancel(true) && waiting.isCancelled();
    }
  }

  static ServerCnxnFactory startZooKeeper() throws Exception {
    var server = ServerCnxnFactory.createFactory(new InetSocketAddress("127.0.0.1", Integer.parseInt(SERVER.split(":")[1])), 100);
    server.startup(new ZooKeeperServer(new File("zookeeper"), new File("zookeeper"), 3000));
    return server;
  }

  static State connect() {
    return new ZooKeeperState(SERVER, 1, MINUTES, "/my/state/", "digest", "me:secret".getBytes());
  }

  static void zooKeeper() throws Exception {
    System.setProperty("zookeeper.preAllocSize", "64");
    var server = startZooKeeper();
    State state = connect(), stranger = new ZooKeeperState(SERVER, 1, MINUTES, "/my/state");
    check(state, connect());
    Variable counter = stranger.fetch("counter").get();
    Runner.fails(ExecutionException.class, "not authenticated", () -> stranger.store(counter).get());
    Runner.fails(ExecutionException.class, "limit", () -> state.store(counter.mutate(new byte[1 << 20])).get());

    var client = new ZooKeeper(SERVER, 60_000, event -> {});
    client.addAuthInfo("digest", "me:secret".getBytes());
    String fromMesos = "\n\003old" + "\022\020sixteen-byte-id!" + "\032\005value";
    client.create("/my/state/old", fromMesos.getBytes(), ZooDefs.Ids.OPEN_ACL_UNSAFE, CreateMode.PERSISTENT);
    client.create("/my/state/damaged", "\n\177".getBytes(), ZooDefs.Ids.OPEN_ACL_UNSAFE, CreateMode.PERSISTENT);
    client.close();
    assert new String(state.fetch("old").get().value()).equals("value");
    Runner.fails(ExecutionException.class, "damaged", () -> state.fetch("damaged").get());

    server.shutdown();
    Future<Variable> canceled = state.fetch("counter"), waiting = state.store(counter);
    Runner.fails(TimeoutException.class, "", () -> canceled.get(1, MILLISECONDS));
    Thread.currentThread().interrupt();
    Runner.fails(InterruptedException.class, "", canceled::get);
    assert !canceled.isDone() && canceled.cancel(true) && canceled.isCancelled() && canceled.isDone();
    Runner.fails(CancellationException.class, "", canceled::get);
    server = startZooKeeper();
    assert waiting.get().value().length == 20 && !waiting.cancel(true);
    server.shutdown();
  }
}
