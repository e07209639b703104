import static org.apache.mesos.Protos.Status.*;
import static org.apache.mesos.Protos.TaskState.*;

import java.lang.reflect.Modifier;
import java.nio.charset.StandardCharsets;
import java.nio.file.*;
import java.util.*;
import java.util.concurrent.*;
import org.apache.mesos.*;
import org.apache.mesos.Protos.*;

/** Tests of MesosSchedulerDriver and MesosExecutorDriver. */
class Drivers {
  static final Credential LOGIN = Credential.newBuilder().setPrincipal("operator").setSecret("secret").build();
  static final Filters AT_ONCE = Filters.newBuilder().setRefuseSeconds(0).build();

  static FrameworkInfo.Builder info() {
    return FrameworkInfo.newBuilder().setUser("").setName("java").setCheckpoint(true).setFailoverTimeout(3600);
  }

  static TaskID id(String task) {
    return TaskID.newBuilder().setValue(task).build();
  }

  static Resource.Builder scalar(String name, double amount) {
    return Resource.newBuilder().setName(name).setType(Value.Type.SCALAR).setScalar(Value.Scalar.newBuilder().setValue(amount));
  }

  static TaskInfo task(Offer offer, String name, String command) {
    return TaskInfo.newBuilder().setName(name).setTaskId(id(name)).setSlaveId(offer.getSlaveId())
        .addResources(scalar("cpus", 0.5)).addResources(scalar("mem", 64)).setCommand(CommandInfo.newBuilder().setValue(command)).build();
  }

  /** A registered scheduler. */
  static class Framework extends Recorder {
    final MesosSchedulerDriver driver;
    final FrameworkID id;

    Framework(FrameworkInfo.Builder info, boolean implicit, String... suppressed) throws Exception {
      String masters = "127.0.0.1:1,master@" + Runner.MASTER;
      driver = new MesosSchedulerDriver(as(Scheduler.class), info.build(), List.of(suppressed), masters, implicit, LOGIN);
      assert driver.reviveOffers() == DRIVER_NOT_STARTED && driver.stop() == DRIVER_NOT_STARTED && driver.join() == DRIVER_NOT_STARTED;
      assert driver.start() == DRIVER_RUNNING && driver.start() == DRIVER_RUNNING;
      id = take("registered", 1);
    }

    Offer offer() throws Exception {
      return this.<List<Offer>>take("resourceOffers", 1).get(0);
    }

    void launch(String name, String command) throws Exception {
      Offer offer = offer();
      driver.launchTasks(List.of(offer.getId()), List.of(task(offer, name, command)), AT_ONCE);
    }

    TaskStatus await(String task, TaskState state) throws Exception {
      return take("statusUpdate", 1, (TaskStatus s) -> s.getTaskId().equals(id(task)) && s.getState() == state);
    }
  }

  /** The JVM would notice a missing entry point only when it's called. */
  static void entryPoints() throws Exception {
    String library = Files.readString(Path.of(System.getenv("MESOS_NATIVE_JAVA_LIBRARY")), StandardCharsets.ISO_8859_1);
    String classes = "MesosSchedulerDriver MesosExecutorDriver v1.scheduler.V0Mesos v1.scheduler.V1Mesos state.Variable "
        + "state.AbstractState$FetchFuture state.AbstractState$StoreFuture state.AbstractState$ExpungeFuture state.AbstractState$NamesFuture";
    for (String name : classes.split(" ")) {
      for (var method : Class.forName("org.apache.mesos." + name).getDeclaredMethods()) {
        String symbol = ("Java.org.apache.mesos." + name + "." + method.getName()).replace('.', '_').replace("$", "_00024");
        assert !Modifier.isNative(method.getModifiers()) || library.contains(symbol) : symbol;
      }
    }
    assert MesosNativeLibrary.version().after(new MesosNativeLibrary.Version(1, 11));
  }

  static void commandTasks() throws Exception {
    var f = new Framework(info(), true);
    f.driver.requestResources(List.of(Request.getDefaultInstance()));
    f.driver.declineOffer(f.offer().getId(), AT_ONCE);
    f.driver.launchTasks(f.offer().getId(), List.of(), AT_ONCE);
    Offer offer = f.offer();
    var launch = Offer.Operation.Launch.newBuilder().addTaskInfos(task(offer, "short", "true")).addTaskInfos(task(offer, "long", "sleep 1000"));
    f.driver.acceptOffers(List.of(offer.getId()), List.of(Offer.Operation.newBuilder().setType(Offer.Operation.Type.LAUNCH).setLaunch(launch).build()), AT_ONCE);
    f.await("short", TASK_FINISHED);
    f.await("long", TASK_RUNNING);

    Runner.ask("kill master");
    f.take("disconnected", 0);
    f.driver.launchTasks(offer.getId(), List.of(task(offer, "late", "true")));
    Runner.ask("start master");
    f.take("reregistered", 1);
    f.await("late", TASK_LOST);
    f.driver.killTask(id("long"));
    f.await("long", TASK_KILLED);
    assert f.driver.stop() == DRIVER_STOPPED;
  }

  static void badSettings() throws Exception {
    var errors = Map.of("local", "MEZZO_MASTER", "zk://a:2181", "no path", "no port 🚀", "no port 🚀", "file:///missing", "/missing", Runner.MASTER, "refused authentication");
    for (var master : errors.keySet()) {
      var calls = new Recorder();
      var driver = new MesosSchedulerDriver(calls.as(Scheduler.class), info().build(), master, LOGIN.toBuilder().setSecret("wrong").build());
      assert driver.run() == DRIVER_ABORTED;
      String error = calls.take("error", 1);
      assert error.contains(errors.get(master)) : error;
      assert driver.stop() == DRIVER_ABORTED && driver.join() == DRIVER_STOPPED;
    }
  }

  @SuppressWarnings({"unchecked", "rawtypes"})
  static void badCalls() throws Exception {
    var f = new Framework(info(), true);
    var d = f.driver;
    var status = TaskStatus.newBuilder().setTaskId(id("unknown")).setState(TASK_RUNNING).build();
    var withID = Offer.Operation.newBuilder().setId(OperationID.newBuilder().setValue("a")).build();
    Runner.fails(IllegalArgumentException.class, "killTask: argument 1: it must not be null", () -> d.killTask(null));
    Runner.fails(IllegalArgumentException.class, "parse TaskID", () -> d.killTask(TaskID.newBuilder().buildPartial()));
    Runner.fails(IllegalArgumentException.class, "parse TaskStatus", () -> d.reconcileTasks((List) List.of("garbage")));
    Runner.fails(NullPointerException.class, "", () -> d.reconcileTasks(Arrays.asList(status, null)));
    Runner.fails(IllegalArgumentException.class, "implicitAcknowledgements", () -> d.acknowledgeStatusUpdate(status));
    Runner.fails(IllegalArgumentException.class, "can't have an ID", () -> d.acceptOffers(List.of(), List.of(withID), AT_ONCE));
    Runner.fails(IllegalArgumentException.class, "the ID", () -> d.updateFramework(info().build(), List.of()));
    d.reconcileTasks(List.of(status));
    f.await("unknown", TASK_LOST);

    d.stop();
    assert List.of(d.start(), d.stop(), d.abort(), d.join(), d.killTask(id("a"))).stream().allMatch(DRIVER_STOPPED::equals);
    var finalize = MesosSchedulerDriver.class.getDeclaredMethod("finalize");
    finalize.setAccessible(true);
    finalize.invoke(d);
    finalize.invoke(d);
    Runner.fails(IllegalStateException.class, "finalized", d::start);
  }

  /** The JVM implements these two errors with SIGSEGV, which Go's runtime sees first. */
  static void provokeSignals() {
    try {
      overflow();
    } catch (StackOverflowError expected) {
      Runner.fails(NullPointerException.class, "", () -> System.getProperty("missing").length());
    }
  }

  static int overflow() {
    return overflow() + 1;
  }

  static void threads() throws Exception {
    var f = new Framework(info(), true);
    var pool = Executors.newCachedThreadPool();
    var answered = new CountDownLatch(8);
    var results = new ArrayList<Future<Status>>();
    for (int i = 0; i < 8; i++) {
      String prefix = i + "-";
      results.add(pool.submit(f.driver::join));
      results.add(pool.submit(() -> {
        for (int n = 0; n < 25; n++) {
          f.driver.reconcileTasks(List.of(TaskStatus.newBuilder().setTaskId(id(prefix + n)).setState(TASK_RUNNING).build()));
        }
        provokeSignals();
        for (int n = 0; n < 25; n++) {
          TaskStatus next = f.take("statusUpdate", 1, (TaskStatus s) -> s.getTaskId().getValue().startsWith(prefix));
          assert next.getTaskId().equals(id(prefix + n)) : "out of order: " + next;
        }
        answered.countDown();
        while (f.driver.reviveOffers(List.of()) == DRIVER_RUNNING) {
          Thread.yield();
        }
        return f.driver.stop();
      }));
    }
    assert answered.await(3, TimeUnit.MINUTES);
    f.hook = method -> {
      provokeSignals();
      f.driver.stop();
    };
    f.driver.killTask(id("unknown"));
    for (var result : results) {
      assert result.get() == DRIVER_STOPPED;
    }
    pool.shutdown();
  }

  static void failover() throws Exception {
    var first = new Framework(info(), false);
    first.launch("survivor", "sleep 1000");
    first.await("survivor", TASK_STARTING);
    first.driver.stop(true);

    var second = new Framework(info().setId(first.id), false);
    second.driver.acknowledgeStatusUpdate(second.await("survivor", TASK_STARTING));
    second.await("survivor", TASK_RUNNING);

    var third = new Framework(info().setId(first.id), true);
    assert second.take("error", 1).equals("Framework failed over");
    assert second.driver.join() == DRIVER_ABORTED;
    second.driver.stop(); // this must not tear down its successor's framework
    third.driver.killTask(id("survivor"));
    third.await("survivor", TASK_KILLED);
    third.driver.stop();
  }

  /** An exception aborts the driver. Its update isn't acknowledged, its offers go to others, and its tasks keep running. */
  static void exception() throws Exception {
    var f = new Framework(info().setFailoverTimeout(0), true);
    f.hook = method -> {
      assert !method.equals("statusUpdate") : "on purpose";
    };
    f.launch("survivor", "sleep 1000");
    assert f.driver.join() == DRIVER_ABORTED && f.driver.killTask(id("survivor")) == DRIVER_ABORTED;
    var other = new Framework(info(), true);
    other.offer();
    other.driver.stop();
    var next = new Framework(info().setId(f.id), true);
    next.await("survivor", TASK_STARTING);
    assert next.driver.abort() == DRIVER_ABORTED && next.driver.stop() == DRIVER_ABORTED;
    f.driver.stop();
  }

  static void roles() throws Exception {
    var info = info().setPrincipal("operator").addRoles("a").addRoles("b");
    info.addCapabilitiesBuilder().setType(FrameworkInfo.Capability.Type.MULTI_ROLE);
    var f = new Framework(info, true, "a", "b");
    f.driver.reviveOffers(List.of());
    f.driver.reviveOffers(List.of("b"));
    Offer offer = f.offer();
    assert offer.getAllocationInfo().getRole().equals("b");
    f.driver.suppressOffers(List.of("b"));
    f.driver.suppressOffers();
    f.driver.updateFramework(info.setId(f.id).setRoles(1, "c").build(), List.of("a"), org.apache.mesos.scheduler.Protos.OfferConstraints.getDefaultInstance());
    f.take("offerRescinded", 1, offer.getId()::equals);
    f.take("resourceOffers", 1, (List<Offer> offers) -> offers.get(0).getAllocationInfo().getRole().equals("c"));
    f.driver.stop();
  }

  static void executor() throws Exception {
    var f = new Framework(info(), true);
    String command = String.join(" ", "exec java -cp", System.getProperty("classes"), "Isolated", System.getProperty("java.class.path").replace(':', ' '));
    var echo = ExecutorInfo.newBuilder().setExecutorId(ExecutorID.newBuilder().setValue("echo"))
        .setCommand(CommandInfo.newBuilder().setValue(command)).addResources(scalar("cpus", 1)).addResources(scalar("mem", 512));
    for (String name : List.of("first", "second")) {
      // What earlier tests have used may come back in an offer of its own.
      Offer offer = f.take("resourceOffers", 1, (List<Offer> offers) -> offers.get(0).getResourcesCount() == 4).get(0);
      f.driver.launchTasks(offer.getId(), List.of(task(offer, name, "").toBuilder().clearCommand().setExecutor(echo).build()), AT_ONCE);
      SlaveID agent = f.await(name, TASK_RUNNING).getSlaveId();
      byte[] data = new byte[100_000];
      new Random().nextBytes(data);
      f.driver.sendFrameworkMessage(echo.getExecutorId(), agent, data);
      f.take("frameworkMessage", 3, (byte[] message) -> Arrays.equals(message, data));
    }
    assert new String(f.<byte[]>take("frameworkMessage", 3)).equals("java on localhost");

    Runner.ask("kill agent");
    Runner.ask("start agent");
    f.await("second", TASK_FINISHED);
    f.driver.killTask(id("first"));
    f.await("first", TASK_KILLED);
    assert f.take("executorLost", 3).equals(7 << 8);

    Runner.ask("remove agent");
    f.take("slaveLost", 1);
    Runner.ask("start agent");
    f.driver.stop();
  }
}
