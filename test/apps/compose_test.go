//go:build linux

package apps

import (
	"archive/tar"
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"testing"

	"github.com/google/go-containerregistry/pkg/name"
	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/empty"
	"github.com/google/go-containerregistry/pkg/v1/mutate"
	"github.com/google/go-containerregistry/pkg/v1/static"
	"github.com/google/go-containerregistry/pkg/v1/tarball"
	"github.com/google/go-containerregistry/pkg/v1/types"

	"github.com/mezzo-cluster/mezzo/test/lan"
)

// composeStory is a script of a user's actions on the project in testdata/compose. The caller must define the shell
// functions up, update, down, crash_service and address.
const composeStory = `
visit() {
	eventually 'curl -fsS -m 5 "$(address)/visit?ready" | grep -x ready' >&2
	curl -fsS -m 30 "$(address)/visit?$1"
	curl -fsS -m 30 $(address)/pages/ann.txt
	curl -fsS -m 30 $(address)/
}
story() {
	cp -r shared/project $1; mv $1/dotenv $1/.env; chown -R 1000:1000 $1/notes $1/last-guest.txt
	{
		up $1 >&2
		visit ann
		visit bob
		for service in app db redis_cache proxy; do
			crash_service $service >&2
			visit $service
		done
		echo 'The new guest book' >$1/site/index.html
		echo 'Open on Sundays' >$1/hours/hours.txt
		sed -i s/Welcome/Hello/ $1/.env
		update $1 >&2
		visit dan
		down $1 >&2
		up $1 >&2
		visit cy
		down $1 >&2
	} >$1.answers
	sed "s/^/$1: /" $1.answers
}
`

// dockerPrelude sets cache to the folder of scripts/deps, and defines the functions that run Docker.
func dockerPrelude(t testing.TB, cache string) string {
	t.Helper()
	return fmt.Sprintf("cache=%q", cache) + lan.Source(t, "testdata/docker.sh")
}

// composeOnDocker runs composeStory on a machine with its own Docker daemon.
const composeOnDocker = `
power_on 9
start_docker
for image in nginx guestbook postgres redis; do tools docker load --quiet --input shared/$image:latest.tar; done
up() {
	tools docker-compose --project-directory $1 up --detach --quiet-pull
	tools docker wait guest_book-warm_up-1
}
# Docker would also repeat the finished services, which Mezzo does only if they have changed.
update() { tools docker-compose --project-directory $1 up --detach --no-deps --timeout 1 app proxy; }
pid_of() { tools docker inspect --format '{{.State.Pid}}' guest_book-$1-1; }
crash_service() {
	local old=$(pid_of $1)
	[ $old -gt 1 ]
	on 9 sh -c "kill -KILL $old"
	eventually "pid_of $1 | grep -vx -e 0 -e $old"
}
down() { tools docker-compose --project-directory $1 down --timeout 1; }
address() { echo 10.7.0.9:8080; }
story docker
stop_docker
power_off 9
rm -rf disk9
`

// composeOnMezzo runs composeStory as a team member, on two agents. Running the project again changes nothing.
const composeOnMezzo = `
cluster 2; teams shop
instances() { for job in proxy app migrate warm-up db redis-cache; do as shop-dev job status guest-book/$job -o json | jq -r '.instances[]?, .ended[]? | .id'; done; }
hosts() { for job; do as shop-dev job status guest-book/$job -o json | jq -er '.instances[].host'; done | sort -u | xargs; }
up() {
	as shop-dev job run $1/compose.yaml
	before=$(instances)
	as shop-dev job run $1/compose.yaml >/dev/null
	[ "$(instances)" = "$before" ]
	echo "agents: $(hosts db redis-cache); agents with the pages: $(hosts proxy app | wc -w)"
}
update() { as shop-dev job run $1/compose.yaml; }
serving() { as shop-dev job status guest-book/$1 -o json | jq -er '.instances[] | select(.ready) | .id'; }
crash_service() {
	local job=${1/_/-}
	eventually "serving $job"
	local old=$(serving $job)
	as shop-dev exec $old -- sh -c 'kill -KILL -1' || true # the container's processes, and with them this command
	eventually "serving $job | grep -vxF $old"
}
down() { as shop-dev job stop --purge guest-book/; }
address() { as shop-dev job status guest-book/proxy -o json | jq -er '.instances[0] | "\(.address):\(.ports[0].number)"'; }
story mezzo
echo "on the user's machine:" $(cat mezzo/notes/notes.txt)
as admin volumes local
diff docker.answers mezzo.answers
`

// One Compose file gives the same responses on Docker Compose and on two Mezzo agents. The responses still match after each
// service crashes, after files change, and after the project is taken down and brought back up.
func TestComposeAnswersAsOnDocker(t *testing.T) {
	cache, shared := depsFolder(t, "workloads", "compose"), t.TempDir()
	check(t, os.CopyFS(filepath.Join(shared, "project"), os.DirFS("testdata/compose")))
	saveComposeImages(t, shared, filepath.Join(cache, "workloads"))
	lan.RunMachines(t, shared, dockerPrelude(t, cache)+composeStory+composeOnDocker+composeOnMezzo,
		`^mezzo: Hello, guest cy, says user 1000\nmezzo: visits: ann app bob cy dan db proxy redis_cache\nmezzo: migrations: 2$`,
		`^mezzo: cached: 1, warm-ups: 1\nmezzo: notes: first ann bob app db redis_cache proxy dan cy\nmezzo: last guest: dan$`,
		`^mezzo: Open on Sundays\nmezzo: A page for ann\nmezzo: The new guest book$`,
		`^agents: m1 m2; agents with the pages: 1$`, `^on the user's machine: first$`, `\bshop_guest_book_db-data\b`)
}

// saveComposeImages saves the project's images in dir. It builds them from the packages in the installed folder.
func saveComposeImages(t *testing.T, dir, installed string) {
	t.Helper()
	bin, _ := filepath.Glob(filepath.Join(installed, "postgres/usr/lib/postgresql/*/bin")) // the pattern is valid
	if len(bin) == 0 {
		t.Fatal("PostgreSQL is missing: run scripts/deps workloads")
	}
	env := []string{"PATH=/usr/sbin:/usr/bin:" + strings.TrimPrefix(bin[0], filepath.Join(installed, "postgres")), "PGDATA=/var/lib/postgresql/data"}
	layer := func(name string) v1.Layer {
		return static.NewLayer(content(t, filepath.Join(installed, name+".tar")), types.DockerUncompressedLayer)
	}
	debian, postgres, files := layer("debian"), layer("postgres"), composeFiles(t)
	save := func(as string, packages v1.Layer, config v1.Config) {
		config.Env = env
		image, err := mutate.ConfigFile(empty.Image, &v1.ConfigFile{OS: "linux", Architecture: runtime.GOARCH, RootFS: v1.RootFS{Type: "layers"}, Config: config})
		check(t, err)
		image, err = mutate.AppendLayers(image, debian, packages, files)
		check(t, err)
		tag, err := name.NewTag(as + ":latest")
		check(t, err)
		check(t, tarball.WriteToFile(filepath.Join(dir, as+":latest.tar"), tag, image))
	}
	save("nginx", layer("nginx"), v1.Config{Cmd: []string{"nginx", "-g", "daemon off;"}, StopSignal: "SIGQUIT"})
	save("redis", layer("redis"), v1.Config{Cmd: []string{"redis-server", "--protected-mode", "no", "--save", ""}})
	save("postgres", postgres, v1.Config{Entrypoint: []string{"postgres-entrypoint"}, Cmd: []string{"postgres"}, StopSignal: "SIGINT"})
	save("guestbook", postgres, v1.Config{User: "app", Cmd: []string{"busybox", "httpd", "-f", "-p", "3000", "-h", "/app"}})
}

// composeFiles returns a layer with the application, and with the files that Debian's packages don't provide.
func composeFiles(t *testing.T) v1.Layer {
	t.Helper()
	var b bytes.Buffer
	w := tar.NewWriter(&b)
	add := func(name string, mode int64, owner int, data []byte) {
		check(t, w.WriteHeader(&tar.Header{Name: name, Mode: mode, Uid: owner, Gid: owner, Size: int64(len(data))}))
		_, err := w.Write(data)
		check(t, err)
	}
	for _, folder := range strings.Fields("app app/cgi-bin etc run usr usr/bin var var/lib var/lib/nginx var/log var/log/nginx var/run var/run/postgresql") {
		add(folder+"/", 0o755, 0, nil)
	}
	add("tmp/", 0o1777, 0, nil)
	add("pages/", 0o755, 1000, nil)
	add("etc/passwd", 0o644, 0, []byte("root:x:0:0::/:/bin/sh\nnginx:x:101:101::/:/bin/sh\npostgres:x:999:999::/:/bin/sh\napp:x:1000:1000::/:/bin/sh\n"))
	add("etc/group", 0o644, 0, []byte("root:x:0:\nnginx:x:101:\npostgres:x:999:\napp:x:1000:\n"))
	add("usr/bin/busybox", 0o755, 0, content(t, "/bin/busybox"))
	add("usr/bin/postgres-entrypoint", 0o755, 0, content(t, "../workloads/testdata/postgres-entrypoint"))
	add("app/cgi-bin/visit", 0o755, 0, content(t, "testdata/guestbook"))
	check(t, w.Close())
	return static.NewLayer(b.Bytes(), types.DockerUncompressedLayer)
}
