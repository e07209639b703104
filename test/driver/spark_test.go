//go:build linux

package driver

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/mezzo-cluster/mezzo/test/cluster"
)

var codeBlock = regexp.MustCompile("(?s)```(sh|text)\n(.*?)```")

// tutorial returns the commands in some sections of docs/spark.md, and the output that those show.
func tutorial(t *testing.T, headings ...string) (script string, output []string) {
	t.Helper()
	text, err := os.ReadFile(filepath.Join(cluster.Suite.Root, "docs/spark.md"))
	if err != nil {
		t.Fatal(err)
	}
	for _, heading := range headings {
		_, section, found := strings.Cut(string(text), "\n## "+heading+"\n")
		if !found {
			t.Fatalf("the tutorial has no section %q", heading)
		}
		section, _, _ = strings.Cut(section, "\n## ")
		for _, block := range codeBlock.FindAllStringSubmatch(section, -1) {
			if block[1] == "sh" {
				script += block[2]
			} else {
				output = append(output, block[2])
			}
		}
	}
	return script, output
}

// spark prepares a shell as the tutorial's first section leaves it.
func spark(t *testing.T, c *cluster.Cluster, script string) *exec.Cmd {
	t.Helper()
	home := installed(t, "spark-3.5.10/pyspark")
	script = strings.NewReplacer("127.0.0.1:5050", c.Address, "7077", freePort(t), "8081", freePort(t)).Replace(script)
	shell := command(t, "bash", "-ec", "PATH=$SPARK_HOME/bin:$PATH\ntrap 'tail -n 60 *.log' ERR\n"+script)
	cluster.Write(t, shell.Dir, "spark-defaults.conf", fmt.Sprintf(`spark.ui.enabled false
spark.executorEnv.JAVA_HOME %[1]s
spark.mesos.driverEnv.JAVA_HOME %[1]s
`, cluster.OldJava))
	shell.Env = append(shell.Env, "JAVA_HOME="+cluster.OldJava, "PYSPARK_PYTHON=/usr/bin/python3")
	shell.Env = append(shell.Env, "SPARK_HOME="+home, "SPARK_CONF_DIR="+shell.Dir, "SPARK_LOCAL_IP=127.0.0.1", "MEZZO_MASTER="+c.Address)
	return shell
}

func TestSpark(t *testing.T) {
	t.Parallel()
	c := start(t, site())
	script, output := tutorial(t, "Write a job", "Run it")
	run(t, spark(t, c, script), output...)
	awaitTeardown(t, c)
}
