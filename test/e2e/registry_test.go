//go:build linux

package e2e

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"

	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/mutate"

	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/test/cluster"
)

// front answers requests before a registry gets them.
type front func(w http.ResponseWriter, r *http.Request, registry http.Handler)

// serveBehind starts a registry with one image, and returns the image's name.
func serveBehind(t *testing.T, image v1.Image, f front) string {
	t.Helper()
	var pushed atomic.Bool
	defer pushed.Store(true)
	return push(t, serveRegistry(t, func(registry http.Handler) http.Handler {
		return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if pushed.Load() {
				f(w, r, registry)
			} else {
				registry.ServeHTTP(w, r)
			}
		})
	})+"/app", image)
}

// only applies f to the requests whose path contains a text.
func (f front) only(part string) front {
	return func(w http.ResponseWriter, r *http.Request, registry http.Handler) {
		if strings.Contains(r.URL.Path, part) {
			f(w, r, registry)
		} else {
			registry.ServeHTTP(w, r)
		}
	}
}

// withPassword demands a password, with each request (Basic) or in exchange for a token (Bearer).
func withPassword(scheme, password string) front {
	return func(w http.ResponseWriter, r *http.Request, registry http.Handler) {
		_, given, _ := r.BasicAuth()
		switch {
		case r.URL.Path == "/token" && given == password:
			fmt.Fprint(w, `{"token": "granted"}`)
		case scheme == "Basic" && given == password, r.Header.Get("Authorization") == "Bearer granted":
			registry.ServeHTTP(w, r)
		default:
			w.Header().Set("WWW-Authenticate", fmt.Sprintf(`%s realm="http://%s/token"`, scheme, r.Host))
			w.WriteHeader(http.StatusUnauthorized)
		}
	}
}

// dockerConfig returns a config.json with a password for the registries of some images.
func dockerConfig(password string, images ...string) string {
	var auths []string
	for _, name := range images {
		host, _, _ := strings.Cut(name, "/")
		auths = append(auths, fmt.Sprintf(`%q: {"username": "user", "password": %q}`, host, password))
	}
	return `{"auths": {` + strings.Join(auths, ", ") + `}}`
}

// inPrivateImage makes a task run in an image for which it has a password.
func inPrivateImage(name, password string) cluster.Change {
	return func(t *mesos.TaskInfo) {
		inImage(name)(t)
		t.Container.Mesos.Image.Docker.Config = &mesos.Secret{
			Type: mesos.Secret_VALUE.Enum(), Value: &mesos.Secret_Value{Data: []byte(dockerConfig(password, name))},
		}
	}
}

// mustNotStart waits until the launch of a task has failed with a message that contains these texts.
func mustNotStart(f *cluster.Framework, id string, says ...string) {
	f.T.Helper()
	s := f.End(id, "FAILED")
	for _, text := range says {
		if s.GetReason() != mesos.TaskStatus_REASON_CONTAINER_LAUNCH_FAILED || !strings.Contains(s.GetMessage(), text) {
			f.T.Errorf("%s: %s %q, want %q", id, s.GetReason(), s.GetMessage(), text)
		}
	}
}

// Tasks log in to registries with their own credentials, or else with the agent's. Nobody else sees either.
func TestRegistryCredentials(t *testing.T) {
	t.Parallel()
	const agents, tasks = "password-of-agent", "password-of-task"
	image, shared, private := busybox(t, v1.Config{}), map[string]string{}, map[string]string{}
	for _, scheme := range []string{"Basic", "Bearer"} {
		shared[scheme], private[scheme] = serveBehind(t, image, withPassword(scheme, agents)), serveBehind(t, image, withPassword(scheme, tasks))
	}
	config := cluster.Write(t, t.TempDir(), "config.json", dockerConfig(agents, shared["Basic"], shared["Bearer"]))
	if err := os.Chmod(config, 0o600); err != nil {
		t.Fatal(err)
	}
	c := cluster.Start(t, cluster.Site{Agent: fmt.Sprintf("images { docker_config = %q }", config)})
	a, f := c.Agents[0], cluster.Subscribe(t, c)
	for scheme := range shared {
		f.Output(a, scheme+"-agent", "true", inImage(shared[scheme]), cluster.User("nobody"))
		f.Output(a, scheme+"-task", "true", inPrivateImage(private[scheme], tasks))
		// It doesn't help that the agent has both images now.
		f.Launch(cluster.Shell(scheme+"-none", "true", inImage(private[scheme])), cluster.Shell(scheme+"-wrong", "true", inPrivateImage(shared[scheme], tasks)))
		mustNotStart(f, scheme+"-none", private[scheme], "401 Unauthorized")
		mustNotStart(f, scheme+"-wrong", shared[scheme], "401 Unauthorized")
	}
	for where, text := range map[string]string{
		"the logs":           a.Output() + c.Master.Output(),
		"the master's state": cluster.Ask(t, http.MethodGet, c.Address, "/state", "", nil).Body,
		"the agent's state":  cluster.Ask(t, http.MethodGet, a.Address, "/state", "", nil).Body,
	} {
		const encoded = "eyJhdXRocyI6" // {"auths": in Base64
		if strings.Contains(text, "password-of") || strings.Contains(text, encoded) {
			t.Errorf("there are credentials in %s", where)
		}
	}
}

// flipBit flips a bit in the registry's answers.
func flipBit(w http.ResponseWriter, r *http.Request, registry http.Handler) {
	answer := httptest.NewRecorder()
	registry.ServeHTTP(answer, r)
	body := answer.Body.Bytes()
	body[len(body)/2] ^= 1
	_, _ = w.Write(body)
}

// A registry that misbehaves fails the task, with a message that names the image and the cause.
func TestBadRegistries(t *testing.T) {
	t.Parallel()
	image, zeros := busybox(t, v1.Config{}), strings.Repeat("0", 64)
	config, err := image.ConfigFile()
	if err != nil {
		t.Fatal(err)
	}
	config = config.DeepCopy()
	config.RootFS.DiffIDs[1].Hex = zeros
	forged, err := mutate.ConfigFile(image, config)
	if err != nil {
		t.Fatal(err)
	}
	var (
		busy front = func(w http.ResponseWriter, _ *http.Request, _ http.Handler) {
			w.WriteHeader(http.StatusTooManyRequests)
		}
		garbage front = func(w http.ResponseWriter, _ *http.Request, _ http.Handler) { fmt.Fprint(w, "<html>\xff\x00") }
		latest  front = func(w http.ResponseWriter, r *http.Request, registry http.Handler) {
			r.URL.Path = "/v2/app/manifests/latest"
			registry.ServeHTTP(w, r)
		}
	)
	cases := map[string]struct{ name, says string }{
		"busy":    {serveBehind(t, image, busy.only("/manifests/")), "429 Too Many Requests"},
		"garbage": {serveBehind(t, image, garbage), "is not a manifest"},
		"rude": {serveBehind(t, image, func(w http.ResponseWriter, _ *http.Request, _ http.Handler) {
			http.Error(w, strings.Repeat("\xff\x00", 1<<10), http.StatusForbidden)
		}), "403 Forbidden"},
		"damaged":  {serveBehind(t, image, front(flipBit).only("/blobs/")), "checksum"},
		"manifest": {serveBehind(t, image, latest.only("/manifests/")) + "@sha256:" + zeros, "does not match requested digest"},
		"layer":    {push(t, serveRegistry(t, nil)+"/app", forged), "its content has the digest"},
	}
	c := cluster.Start(t, cluster.Site{Agent: "images { download_attempts = 2 }"})
	f := cluster.Subscribe(t, c)
	var tasks []*mesos.TaskInfo
	for id, one := range cases {
		tasks = append(tasks, cluster.Shell(id, "true", inImage(one.name)))
	}
	f.Launch(tasks...)
	for id, one := range cases {
		mustNotStart(f, id, one.name, one.says)
	}
	awaitImageFiles(t, c.Agents[0], "staging", 0)
}

// This needs its own agent: on a busy machine, other pulls could stall for as long.
func TestStalledRegistry(t *testing.T) {
	t.Parallel()
	var stall front = func(_ http.ResponseWriter, r *http.Request, _ http.Handler) { <-r.Context().Done() }
	name := serveBehind(t, busybox(t, v1.Config{}), stall.only("/blobs/"))
	f := cluster.Subscribe(t, cluster.Start(t, cluster.Site{Agent: "fetcher_stall_timeout = \"1s\"\nimages { download_attempts = 2 }"}))
	f.Launch(cluster.Shell("task", "true", inImage(name)))
	mustNotStart(f, "task", name, "nothing for 1s")
}

// Downloads end even if they don't count as stalled.
func TestSlowDownloads(t *testing.T) {
	t.Parallel()
	var stall front = func(_ http.ResponseWriter, r *http.Request, _ http.Handler) { <-r.Context().Done() }
	name := serveBehind(t, busybox(t, v1.Config{}), stall.only("/blobs/"))
	registry, _, _ := strings.Cut(name, "/")
	f := cluster.Subscribe(t, cluster.Start(t, cluster.Site{Agent: "fetcher_timeout = \"1s\"\nfetcher_stall_timeout = \"1h\""}))
	f.Launch(cluster.Shell("image", "true", inImage(name)), cluster.Shell("uri", "true", cluster.Fetching(uri("http://"+registry+"/blobs/x"))))
	for _, id := range []string{"image", "uri"} {
		if why := f.End(id, "FAILED").GetMessage(); !strings.Contains(why, "longer than 1s") {
			t.Errorf("%s: %s", id, why)
		}
	}
}

// awaitImageFiles waits until a folder of the agent's store of images has n entries.
func awaitImageFiles(t *testing.T, a *cluster.Agent, folder string, n int) {
	t.Helper()
	cluster.Eventually(t, fmt.Sprintf("images/%s has %d entries", folder, n), func() error {
		entries, err := os.ReadDir(filepath.Join(a.WorkDir(), "images", folder))
		if err == nil && len(entries) != n {
			err = fmt.Errorf("there are %v", entries)
		}
		return err
	})
}

// With the backend copy, each container has its own files, without those that upper layers have deleted.
func TestCopyBackend(t *testing.T) {
	t.Parallel()
	image, err := mutate.AppendLayers(busybox(t, v1.Config{}, file{name: "a/deleted"}, file{name: "a/kept"}, file{name: "b/old"}),
		layerOf(t, []file{{name: "a/.wh.deleted"}, {name: "b/.wh..wh..opq"}, {name: "b/new", content: "image\n", mode: 0o600, owner: 65534}}))
	if err != nil {
		t.Fatal(err)
	}
	name := push(t, serveRegistry(t, nil)+"/app", image)
	c := cluster.Start(t, cluster.Site{Agent: `images { backend = "copy" }`})
	a, f := c.Agents[0], cluster.Subscribe(t, c)
	// The fourth field is the folder that is mounted. With overlay, it's the top of a file system.
	const line = `busybox awk '$5 == "/" {print $4}' /proc/self/mountinfo | grep -c images/containers; ls -A /a; ls -A /b; echo own >>/b/new; cat /b/new`
	for _, user := range []string{"root", "nobody"} {
		if out := f.Output(a, user, line, inImage(name), cluster.User(user)); out != "1\nkept\nnew\nimage\nown\n" {
			t.Errorf("%s sees %q", user, out)
		}
	}
	awaitNoRoots(t, a)
}

// An agent that is short of space removes images, unless tasks use them or the site keeps them.
func TestImageHeadroom(t *testing.T) {
	t.Parallel()
	host, base := serveRegistry(t, nil), busybox(t, v1.Config{})
	for _, name := range []string{"used", "kept", "unused"} {
		image, err := mutate.AppendLayers(base, layerOf(t, []file{{name: name + ".mark"}}))
		if err != nil {
			t.Fatal(err)
		}
		push(t, host+"/"+name, image)
	}
	c := cluster.Start(t, cluster.Site{Agent: fmt.Sprintf("images {\n disk_headroom = 1\n keep = [%q]\n}", host+"/kept")})
	a, f := c.Agents[0], cluster.Subscribe(t, c)
	f.Run(cluster.Shell("used", "sleep 1000", inImage(host+"/used")))
	f.Output(a, "kept", "true", inImage(host+"/kept"))
	f.Output(a, "unused", "true", inImage(host+"/unused"))
	awaitImageFiles(t, a, "containers", 1)
	a.Kill() // an agent looks at the disk when it starts, and then only once a minute
	c.Restart(a)
	awaitImageFiles(t, a, "layers", 4)
	for name, want := range map[string]int{"used": 1, "kept": 1, "unused": 0} {
		if found, _ := filepath.Glob(filepath.Join(a.WorkDir(), "images/layers/*/fs", name+".mark")); len(found) != want {
			t.Errorf("the layers of the %s image are %v", name, found)
		}
	}
	f.Kill("used", 0)
}
