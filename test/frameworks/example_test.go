//go:build linux

package frameworks

import (
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"strings"
	"testing"

	"github.com/mezzo-cluster/mezzo/test/cluster"
)

func TestMain(m *testing.M) { cluster.Main(m) }

const python = `PYTHONPATH="$MEZZO/sdk/python" /usr/bin/python3 -B `

// Each is given the address of something that redirects to the leader, as a follower does.
func TestFiveTasks(t *testing.T) {
	t.Parallel()
	c := cluster.Start(t, cluster.Site{})
	follower := httptest.NewServer(http.RedirectHandler("//"+c.Address+"/api/v1/scheduler", http.StatusTemporaryRedirect))
	t.Cleanup(follower.Close)
	for language, script := range map[string]string{
		"Go":         "framework",
		"Python":     python + `"$MEZZO/examples/framework-python/five_tasks.py"`,
		"JavaScript": `node "$MEZZO/examples/framework-js/five-tasks.mjs" $MEZZO_MASTER`,
		"Java":       `java -XX:-UsePerfData -XX:TieredStopAtLevel=1 -cp /usr/share/java/gson.jar "$MEZZO/examples/framework-java/FiveTasks.java" $MEZZO_MASTER`,
		"C++": `g++ -std=c++23 -Wall -Werror "$MEZZO/examples/framework-cpp/five_tasks.cpp" -I/usr/include/jsoncpp -lcurl -ljsoncpp
			./a.out $MEZZO_MASTER`,
	} {
		t.Run(language, func(t *testing.T) {
			t.Parallel()
			if out := c.Script(t, t.TempDir(), script, "MEZZO_MASTER="+follower.URL); strings.Count(out, "TASK_FINISHED") != 5 {
				t.Error(out)
			}
		})
	}
}

// The variables keep go and pip from downloading: `make deps` has fetched what they need.
func TestAuthorTutorials(t *testing.T) {
	t.Parallel()
	c := cluster.Start(t, cluster.Site{})
	c.FollowTutorial(t, "frameworks.md", []string{"In Go", "In Python"}, "GOPROXY=off", "GOSUMDB=off",
		"PIP_NO_INDEX=1", "PIP_NO_BUILD_ISOLATION=0", "PYTHONPATH="+filepath.Join(cluster.Suite.Root, "bin", "thirdparty", "python"))
}
