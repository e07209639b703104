//go:build linux

package cluster

import (
	"fmt"
	"io"
	"net"
	"strings"
	"testing"
	"time"
)

// OldJava is Debian's Java, for Spark 3.5, Flink 1.13 and Singularity, which weren't made for Java 25.
const OldJava = "/usr/lib/jvm/default-java"

const zooKeeperJar = "/usr/share/java/zookeeper.jar"

// ZooKeeper is a server from Debian's package libzookeeper-java. It keeps its data and sessions when it's started again.
type ZooKeeper struct {
	*Daemon
	Address string
}

// StartZooKeeper starts a server that ends with the test. It allows session timeouts from one second to one minute.
func StartZooKeeper(t *testing.T) *ZooKeeper {
	t.Helper()
	if !Exists(zooKeeperJar) {
		t.Fatalf("%s is missing: run `make deps`", zooKeeperJar)
	}
	dir := t.TempDir()
	z := &ZooKeeper{Daemon: NewDaemon(t, "zookeeper", dir), Address: FreeAddress(t)}
	host, port, _ := net.SplitHostPort(z.Address)
	config := Write(t, dir, "zoo.cfg", fmt.Sprintf("clientPortAddress=%s\nclientPort=%s\ndataDir=%s\n", host, port, dir)+
		"tickTime=500\nmaxSessionTimeout=60000\nmaxClientCnxns=0\npreAllocSize=64\nadmin.enableServer=false\n")
	// Daemon expects to run mezzo, and appends its path to Through. This shell wrapper ignores the path and runs ZooKeeper instead.
	z.Through = []string{"sh", "-c", `exec java -XX:TieredStopAtLevel=1 -XX:+UseSerialGC -XX:-UsePerfData -Dzookeeper.jmx.log4j.disable=true \
		-cp "$0" org.apache.zookeeper.server.ZooKeeperServerMain "$1"`, zooKeeperJar, config}
	t.Cleanup(func() {
		if z.Running() {
			z.Kill()
		}
	})
	z.Start()
	return z
}

// Start starts the server, and waits until it serves.
func (z *ZooKeeper) Start() {
	z.T.Helper()
	z.Daemon.Start()
	Within(z.T, 3*Timeout, "ZooKeeper serves", func() error {
		conn, err := net.Dial("tcp", z.Address)
		if err != nil {
			return err
		}
		defer conn.Close()
		_ = conn.SetDeadline(time.Now().Add(2 * time.Second))
		_, _ = io.WriteString(conn, "srvr")
		if answer, _ := io.ReadAll(conn); !strings.Contains(string(answer), "Mode: standalone") {
			return fmt.Errorf("it answers %q", answer)
		}
		return nil
	})
}
