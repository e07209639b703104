//go:build linux

package driver

import (
	"bufio"
	"fmt"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/syndtr/goleveldb/leveldb"

	"github.com/mezzo-cluster/mezzo/test/cluster"
)

const (
	newJar = "mesos-1.11.0/mesos-1.11.0-shaded-protobuf.jar"
	oldJar = "mesos-0.21.0/mesos-0.21.0-shaded-protobuf.jar"
)

// Each subtest is a method in testdata. They share one JVM, which checks every use of JNI.
func TestJava(t *testing.T) {
	t.Parallel()
	s := site()
	s.Operator = cluster.Login{Principal: "operator", Secret: "secret"}
	s.Master = fmt.Sprintf("authentication \"basic\" {\n credentials_file = %q\n }",
		cluster.Write(t, t.TempDir(), "credentials.json", `{"credentials": [{"principal": "operator", "secret": "secret"}]}`))
	classes := compile(t, "*.java")
	c := start(t, s)
	java := runner(t, newJar, classes, "-Dmaster="+c.Address, "-Dzookeeper="+cluster.FreeAddress(t))
	actions := map[string]func(){
		"kill master": c.Master.Kill, "start master": func() { c.Master.Start(); c.Wait() },
		"kill agent": c.Agents[0].Kill, "start agent": func() { c.Restart(c.Agents[0]) },
		"remove agent": func() { c.Agents[0].End(syscall.SIGUSR1) },
	}
	runMethods(t, java, actions, func(t *testing.T) { t.Helper(); awaitTeardown(t, c) }, `Drivers.entryPoints Drivers.commandTasks Drivers.badSettings Drivers.badCalls Drivers.threads
		Drivers.failover Drivers.exception Drivers.roles Drivers.executor Clients.v1 Clients.v0 States.levelDB States.zooKeeper
		States.entryPoints States.futures`)
}

// The futures of jars before 0.22 have other entry points.
func TestOldJar(t *testing.T) {
	t.Parallel()
	java := runner(t, oldJar, compile(t, "Runner.java", "States.java"), "-Dzookeeper="+cluster.FreeAddress(t))
	runMethods(t, java, nil, func(*testing.T) {}, "States.entryPoints States.futures States.levelDB States.zooKeeper")
}

func TestReplicatedLog(t *testing.T) {
	t.Parallel()
	z := cluster.StartZooKeeper(t)
	java := runner(t, newJar, compile(t, "Runner.java", "States.java", "Logs.java"), "-Dzookeeper="+z.Address)
	// Mesos's replicas have their metadata at the first key, and position N at the key N + 1.
	for folder, keys := range map[string][]string{"initialized": {"0000000000"}, "used": {"0000000000", "0000000001", "0000000002"}} {
		db, err := leveldb.OpenFile(filepath.Join(java.Dir, folder), nil)
		for _, key := range keys {
			if err == nil {
				err = db.Put([]byte(key), []byte("record"), nil)
			}
		}
		if err != nil || db.Close() != nil {
			t.Fatalf("create a replica: %v", err)
		}
	}
	actions := map[string]func(){"kill zookeeper": z.Kill, "start zookeeper": z.Start}
	runMethods(t, java, actions, func(*testing.T) {},
		"Logs.positions Logs.truncation Logs.fencing Logs.lostAnswers Logs.credentials Logs.neverEmpty Logs.state Logs.crashes")
}

func classPath(t *testing.T, jar, classes string) string {
	t.Helper()
	return installed(t, jar) + ":/usr/share/java/zookeeper.jar:" + classes
}

// compile compiles files in testdata, and returns the folder with their classes.
func compile(t *testing.T, patterns ...string) string {
	t.Helper()
	classes := t.TempDir()
	args := []string{"-encoding", "UTF-8", "-proc:none", "-cp", classPath(t, newJar, classes), "-d", classes}
	for _, pattern := range patterns {
		sources, _ := filepath.Glob(testdata(pattern))
		args = append(args, sources...)
	}
	run(t, command(t, "javac", args...))
	return classes
}

// runner prepares a JVM for runMethods.
func runner(t *testing.T, jar, classes string, properties ...string) *exec.Cmd {
	t.Helper()
	args := []string{"-Xcheck:jni", "-XX:+AllowUserSignalHandlers", "-ea", "-cp", classPath(t, jar, classes), "-Dclasses=" + classes}
	return command(t, "java", append(append(args, properties...), "Runner")...)
}

// runMethods runs each method as a subtest, until one fails. Methods can ask for actions.
func runMethods(t *testing.T, java *exec.Cmd, actions map[string]func(), after func(*testing.T), methods string) {
	t.Helper()
	in, _ := java.StdinPipe()
	out, _ := java.StdoutPipe()
	java.Stderr = java.Stdout
	if err := java.Start(); err != nil {
		t.Fatal(err)
	}
	lines := bufio.NewScanner(out)
	for _, name := range strings.Fields(methods) {
		passed := t.Run(name, func(t *testing.T) {
			fmt.Fprintln(in, name)
			for lines.Scan() && lines.Text() != "failed" {
				switch line := lines.Text(); {
				case line == "passed":
					after(t)
					return
				case actions[line] != nil:
					actions[line]()
					fmt.Fprintln(in)
				case strings.Contains(line, "in native method"), strings.Contains(line, "WARNING: JNI"):
					t.Error(line)
				default:
					t.Log(line)
				}
			}
			t.Fail()
		})
		if !passed {
			return
		}
	}
	in.Close()
	if err := java.Wait(); err != nil {
		t.Errorf("the JVM didn't exit by itself: %v", err)
	}
}
