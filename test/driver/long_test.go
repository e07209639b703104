//go:build linux && jvm

package driver

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/mezzo-cluster/mezzo/test/cluster"
)

// The tutorial's job is replaced by one that also kills its first executor.
func TestSparkLosesExecutor(t *testing.T) {
	for _, heading := range []string{"Run it", "Run it in cluster mode"} {
		t.Run(heading, func(t *testing.T) {
			s := site()
			s.Agents = 2
			c := start(t, s)
			script, output := tutorial(t, heading)
			run(t, spark(t, c, "cp "+testdata("lose.py")+" digits.py\n"+script), output...)
		})
	}
}

// In fine-grained mode, Spark's executors use the executor driver.
func TestSparkFineGrained(t *testing.T) {
	c := start(t, site())
	script, output := tutorial(t, "Write a job", "Run it")
	run(t, spark(t, c, "echo spark.mesos.coarse false >>spark-defaults.conf\n"+script), output...)
	awaitTeardown(t, c)
}

// A session cluster starts a task manager for a job, and another one after the job has killed the first.
func TestFlink(t *testing.T) {
	c := start(t, site())
	shell := command(t, "bash", "-ec", `trap 'tail -n 80 log/*' ERR
		mkdir log
		JVM_ARGS=$OPENS bin/mesos-appmaster.sh >log/out 2>&1 &
		javac --release 8 -proc:none -cp 'lib/*' -d . "$0"
		jar cfe sum.jar Sum Sum.class
		until mezzo frameworks | grep -q Flink; do kill -0 $!; sleep 1; done
		bin/flink run sum.jar`, testdata("flink/Sum.java"))
	for _, part := range []string{"1.13.6/pyflink/lib", "1.13.6/pyflink/bin", "scripts-1.13.6/pyflink/bin", "scripts-1.13.6/pyflink/conf"} {
		if err := os.CopyFS(filepath.Join(shell.Dir, filepath.Base(part)), os.DirFS(installed(t, "flink-"+part))); err != nil {
			t.Fatal(err)
		}
	}
	var opens string // Flink 1.13 is older than Java 17
	for _, name := range []string{"java.lang", "java.util", "java.nio", "sun.net.util"} {
		opens += " --add-opens=java.base/" + name + "=ALL-UNNAMED"
	}
	cluster.Write(t, shell.Dir, "conf/flink-conf.yaml", fmt.Sprintf(`mesos.master: %s
jobmanager.rpc.address: localhost
jobmanager.rpc.port: %s
rest.port: %s
rest.bind-address: localhost
jobmanager.memory.process.size: 1g
taskmanager.memory.process.size: 1500m
restart-strategy: fixed-delay
akka.ask.timeout: 2 min
env.java.opts: %s
env.java.home: %s
`, c.Address, freePort(t), freePort(t), opens, cluster.OldJava))
	hadoop := fmt.Sprintf("%[1]s/hadoop-client-api-3.3.4.jar:%[1]s/hadoop-client-runtime-3.3.4.jar:%[1]s/commons-logging-1.1.3.jar",
		installed(t, "spark-3.5.10/pyspark/jars"))
	shell.Env = append(shell.Env, "MEZZO_MASTER="+c.Address, "OPENS="+opens, "HADOOP_CLASSPATH="+hadoop)
	run(t, shell, "the sum is 5050")
}
