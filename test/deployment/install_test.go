//go:build deployment

package deployment

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/mezzo-cluster/mezzo/internal/version"
)

// publish copies the git history and the work tree into a repository without tags, and redirects Mezzo's URL to that repository.
// Go gets a new module cache, because this repository isn't the real one. All other modules come from the machine's module cache.
const publish = `export GOCACHE=$2 GOPROXY=file://$3/cache/download GOSUMDB=off GOPRIVATE=github.com/mezzo-cluster/mezzo
	export GOMODCACHE=~/modules GOBIN=$4 GOFLAGS="$GOFLAGS -modcacherw" CGO_ENABLED=0
	git config --global url."file://$HOME/origin".insteadOf https://github.com/mezzo-cluster/mezzo
	git init -q --bare --initial-branch main ~/origin
	origin() { git -C "$repository" -c user.name=test -c user.email=test@example.com --git-dir ~/origin --work-tree . "$@"; }
	repository=$5
	git -C "$repository" push -q --no-follow-tags ~/origin HEAD:refs/heads/main
	origin read-tree HEAD; origin add --all; origin commit -q --allow-empty -m 'work tree'
	mkdir ~/empty; cd ~/empty`

// localCluster starts a cluster as a user, without any configuration, and runs a task and a job.
func localCluster(user string) string {
	return `cd "$(mktemp -d)"; chown ` + user + ` .
		systemd-run --unit trial --collect --same-dir --uid ` + user + ` --setenv HOME=$PWD --property KillMode=mixed \
			--property StandardError=file:$PWD/log "$(command -v mezzo)" local
		until grep -qs 'cluster is ready' log; do systemctl --quiet is-active trial || { cat log; exit 1; }; sleep 0.1; done
		mezzo run --user ` + user + ` -- 'echo task $((6 * 7))'
		printf 'job "once" {\n type = "batch"\n task {\n command = "true"\n user = "` + user + `"\n }\n}\n' | mezzo job run -
		`
}

// ranBoth matches the output of localCluster.
const ranBoth = `(?s)task 42.*once: run 1 succeeded`

// The programs that `go install` builds from a git URL can run a cluster on an otherwise empty machine. They can also
// create a plugin that uses the SDK from the same URL.
func TestInstallWithGo(t *testing.T) {
	s := newSite(t)
	repository, err := filepath.Abs("../..")
	if err != nil {
		t.Fatal(err)
	}
	caches := strings.Fields(s.run(`HOME=$2 go env GOCACHE GOMODCACHE`, os.Getenv("HOME")))
	programs := filepath.Join(os.Getenv("MEZZO_RELEASES"), "go")
	t.Cleanup(func() { _ = os.RemoveAll(programs) })
	s.run(publish, caches[0], caches[1], programs, repository)
	guide, err := os.ReadFile("../../docs/install.md")
	if err != nil {
		t.Fatal(err)
	}
	command := regexp.MustCompile(`(?m)^\S* ?go install .*`).Find(guide)
	if command == nil {
		t.Fatal("the guide has no go install")
	}
	s.run(string(command))
	s.expect(s.run("export PATH=$GOBIN:$PATH; mezzo --version"), "^mezzo "+regexp.QuoteMeta(version.Source+"-dev."), 1)

	t.Run("plugin", func(t *testing.T) {
		s := &site{t, s.home}
		sdk := strings.TrimSpace(s.run(`awk '$1 ~ /mezzo\/sdk$/ { print $2 }' "$2/go.mod"`, repository))
		s.expect(s.run("mezzo plugin new hook mine"), "go mod tidy", 0)
		s.run("(cd hook-mine; grep -q 'mezzo/sdk " + sdk + " h1:' go.sum; GOPROXY=off go build -o bin/hook-mine .; mezzo plugin verify --config local.hcl bin/hook-mine)")

		// If the repository doesn't have the SDK, the command suggests an alternative, which must work.
		advice := s.run(`rm -r ~/origin ~/modules/cache/vcs ~/modules/{,cache/download/}github.com/mezzo-cluster; git init -q --bare ~/origin
			mezzo plugin new hook other`)
		s.expect(advice, "unknown revision", 1)
		edit := regexp.MustCompile(`go mod edit .*`).FindString(advice)
		s.run("(cd hook-other; " + strings.ReplaceAll(edit, "FOLDER", repository+"/sdk") + "; go mod tidy; go list -deps .)")
	})
	t.Run("cluster", func(t *testing.T) {
		s := &site{t, s.home}
		s.boot("go")
		s.on(1, "mkdir /opt/go; mount --bind /releases/go /opt/go") // only root can enter /releases
		for _, user := range []string{"root", "nobody"} {
			s.expect(s.on(1, "export PATH=/opt/go:$PATH\n"+localCluster(user)+"systemctl stop trial"), ranBoth, 1)
		}
	})
}

// The deb runs a cluster on a machine without a checkout, and has the files that the guides use.
func TestInstallDeb(t *testing.T) {
	s := newSite(t)
	s.boot("deb")
	s.on(1, "dpkg --install /releases/checkout/*.deb")
	s.expect(s.on(1, "mezzo --version; echo v$(dpkg-query -W -f '${Version}' mezzo)"), regexp.QuoteMeta(version.Source), 2)
	s.on(1, "cd /usr/share/mezzo; ls -d "+strings.Join(filesInGuides(t), " "))
	s.expect(s.on(1, localCluster("nobody")+"systemctl stop trial"), ranBoth, 1)
	s.expect(s.on(1, localCluster("root")), ranBoth, 1)
	s.on(1, `cd /usr/share/mezzo
		mezzo pod run -q examples/pod.hcl
		mezzo job plan configs/web.hcl
		mezzo plugin new hook mine --dir ~/mine --sdk sdk
		systemctl stop trial
		systemctl start mezzo-master mezzo-agent
		mezzo wait
		mezzo run -- true`)
}

// filesInGuides returns the repository paths that are mentioned in the guides or in command help. It skips Mezzo's own source.
func filesInGuides(t *testing.T) (files []string) {
	t.Helper()
	source := []string{"bin", "cli", "data", "dist", "docs", "host", "internal", "libmesos", "plugins", "scripts", "test", "tools", "windows"}
	pages, _ := filepath.Glob("../../docs/*.md")
	name := regexp.MustCompile(`(?:[\s(\x60"'<=]|\$MEZZO/)(?:\.\./)*(\w+(?:/[\w.-]*\w)+)`)
	for _, page := range append(pages, "../../README.md", "../../docs/reference/commands.md") {
		text, err := os.ReadFile(page)
		if err != nil {
			t.Fatal(err)
		}
		if slices.Contains([]string{"architecture.md", "benchmarks.md"}, filepath.Base(page)) {
			continue
		}
		for _, m := range name.FindAllStringSubmatch(string(text), -1) {
			top, _, _ := strings.Cut(m[1], "/")
			if _, err := os.Stat("../../" + m[1]); err == nil && !slices.Contains(source, top) {
				files = append(files, m[1])
			}
		}
	}
	if !slices.Contains(files, "configs/networks/bridge.conflist") {
		t.Fatalf("found only %v in the guides", files)
	}
	return files
}
