package leader_test

import (
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/mezzo-cluster/mezzo/sdk/leader"
	"github.com/mezzo-cluster/mezzo/sdk/mesos/zookeeper"
)

func TestZooKeeperURLs(t *testing.T) {
	t.Parallel()
	file := filepath.Join(t.TempDir(), "zk")
	for text, want := range map[string]string{
		"zk://a:1,b/mesos":                    "zk://a:1,b:2181/mesos",
		"zk://me:hunter2,@%@a:1,[::1]:2/x/y/": "zk://a:1,[::1]:2/x/y",
		"zk://me:hunter2@a:1":                 "no path",
		"zk://me:hunter2@a:1/":                "no path",
		"zk://me:hunter2/x@a:1/mesos":         "a slash in its credentials",
		"zk://me:hunter2/mesos":               "invalid server",
		"zk://me:hunter2@a:1,/mesos":          "invalid server",
		"a:5050,zk://me:hunter2@a:1/mesos":    "the only address",
		"zoo://me:hunter2@a:1/mesos":          "unsupported scheme",
	} {
		if err := os.WriteFile(file, []byte(text+"\n"), 0o600); err != nil {
			t.Fatal(err)
		}
		for _, masters := range [][]string{{text}, strings.Split(text, ","), {"file://" + file}} {
			c, err := leader.New(leader.Config{Masters: masters})
			got := fmt.Sprint(err)
			if err == nil {
				u, _ := zookeeper.Parse(text)
				got = fmt.Sprintf("%+v %v", u, c.Last())
			}
			if !strings.Contains(got, want) || strings.Contains(got, "hunter2") {
				t.Errorf("%q: got %s, want %s", masters, got, want)
			}
		}
	}
}

func TestHelpHasNoPassword(t *testing.T) {
	t.Setenv("MEZZO_MASTER", "zk://me:hunter2@a:1,b:1/mesos")
	flags := flag.NewFlagSet("", flag.ContinueOnError)
	leader.FromEnvironment().AddFlags(flags)
	if usage := flags.Lookup("master").Usage; !strings.Contains(usage, "(default zk://a:1,b:1/mesos)") {
		t.Error(usage)
	}
}
