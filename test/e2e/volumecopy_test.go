//go:build linux

package e2e

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/test/cluster"
)

// volumeSite is a cluster whose agent keeps its local volumes on a tmpfs, which doesn't support reflinks. The methods of
// volumeSite call the agent with the credentials of team "web".
type volumeSite struct {
	*cluster.Cluster
	f     *cluster.Framework
	disk  string
	agent string // the agent's ID
}

// startVolumeSite starts a volumeSite. The agent and plugin arguments are extra settings for the agent's and the plugin's blocks.
func startVolumeSite(t *testing.T, agent, plugin string) *volumeSite {
	s, site := &volumeSite{disk: t.TempDir()}, guarded(t)
	if err := unix.Mount("tmpfs", s.disk, "tmpfs", 0, "size=1g,mode=700"); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = unix.Unmount(s.disk, unix.MNT_DETACH) })
	site.Agent = agent
	site.Isolators = func(c *cluster.Cluster) string {
		return c.Plugin("volume", "local", fmt.Sprintf("%s\nconfig {\n path = %q\n}", plugin, s.disk))
	}
	s.Cluster = cluster.Start(t, site)
	s.f = cluster.Subscribe(t, s.Cluster, as(webTeam, "eng/web"))
	s.f.Launch(cluster.Shell("fill", "yes | head -c 200M >data/table", withLocalVolume("web-db", "300MiB")))
	s.agent = s.f.End("fill", "STARTING RUNNING FINISHED").GetAgentId().GetValue()
	return s
}

// send makes a request, such as "POST rename?name=a&to=b", through the master.
func (s *volumeSite) send(ctx context.Context, request string, body io.Reader) (*http.Response, error) {
	method, path, _ := strings.Cut(request, " ")
	r, err := http.NewRequestWithContext(ctx, method, "http://"+s.Address+"/agents/"+s.agent+"/volumes/"+path+"&driver=local", body)
	if err != nil {
		return nil, err
	}
	r.SetBasicAuth(webTeam.Principal, webTeam.Secret)
	return cluster.Client.Transport.RoundTrip(r)
}

// expect makes a request, checks the status and a part of the response, and returns its fields.
func (s *volumeSite) expect(request string, body io.Reader, status int, part string) (fields map[string]any) {
	s.T.Helper()
	response, err := s.send(s.T.Context(), request, body)
	if err != nil {
		s.T.Fatalf("%s: %v", request, err)
	}
	defer response.Body.Close()
	text, err := io.ReadAll(response.Body)
	if err != nil || response.StatusCode != status || !strings.Contains(string(text), part) {
		s.T.Fatalf("%s: got %d, %.300q, %v; want %d, %q", request, response.StatusCode, text, err, status, part)
	}
	_ = json.Unmarshal(text, &fields) // errors are plain text
	return fields
}

func (s *volumeSite) export(query string) io.ReadCloser {
	s.T.Helper()
	response, err := s.send(s.T.Context(), "GET export?"+query, nil) //nolint:bodyclose // the caller closes it
	if err != nil || response.StatusCode != http.StatusOK {
		s.T.Fatalf("export %s: %v, %v", query, response, err)
	}
	return response.Body
}

func (s *volumeSite) id(name string) string {
	s.T.Helper()
	var list struct{ Volumes []struct{ Name, ID string } }
	if err := s.Get("/agents/"+s.agent+"/volumes", &list); err != nil {
		s.T.Fatal(err)
	}
	for _, v := range list.Volumes {
		if v.Name == name {
			return v.ID
		}
	}
	return ""
}

// awaitFiles waits until the plugin's folder has exactly these volumes, and no unfinished copies.
func (s *volumeSite) awaitFiles(want string) {
	s.T.Helper()
	cluster.Eventually(s.T, "the disk has only "+want, func() error {
		all, err := filepath.Glob(s.disk + "/*")
		if got := strings.ReplaceAll(strings.Join(all, " "), s.disk+"/", ""); got != want {
			return errors.Join(err, errors.New(got))
		}
		return nil
	})
}

func withTaskLabel(key, value string) cluster.Change {
	return func(t *mesos.TaskInfo) {
		t.Labels = &mesos.Labels{Labels: append(t.GetLabels().GetLabels(), &mesos.Label{Key: &key, Value: &value})}
	}
}

func TestVolumeIsMovedThroughMaster(t *testing.T) {
	t.Parallel()
	s := startVolumeSite(t, "", "")
	id, sent := s.id("web-db"), sha256.New()
	archive := s.export("name=web-db&idle=true&id=" + id)
	s.f.Launch(cluster.Shell("early", "true", withLocalVolume("web-db", "")))
	if got := s.f.Await("early", mesos.TaskState_TASK_FAILED).GetMessage(); !strings.Contains(got, "being exported") {
		t.Errorf("a task during the export: %s", got)
	}
	made := s.expect("PUT import?name=web-new&size=314572800", io.TeeReader(archive, sent), http.StatusOK, "")
	if _ = archive.Close(); made["sha256"] != fmt.Sprintf("%x", sent.Sum(nil)) || made["id"] != s.id("web-new") {
		t.Errorf("got %v, want the hash %x", made, sent.Sum(nil))
	}
	s.expect("POST rename?name=web-db&to=web-db.retired&id="+id, nil, http.StatusOK, "{}")
	s.expect("POST rename?name=web-db&to=web-db.retired&id="+id, nil, http.StatusOK, "{}")

	for task, c := range map[string]struct{ volume, label, want string }{
		"same":    {"web-new", s.id("web-new"), "exited with status 0"},
		"exists":  {"web-new", "exists", "exited with status 0"},
		"other":   {"web-new", id, "has the ID"},
		"missing": {"web-db", "exists", "no such volume"},
	} {
		for _, name := range []string{task, task + "-in-group"} {
			info := cluster.Shell(name, "test -s data/table", withLocalVolume(c.volume, ""), withTaskLabel("mezzo.volume:"+c.volume, c.label))
			if name == task {
				s.f.Launch(info)
			} else {
				s.f.LaunchGroup(cluster.DefaultExecutor(name), info)
			}
			end := s.f.AwaitStatus(name, "its end", func(s *mesos.TaskStatus) bool { return cluster.Terminal(s.GetState()) })
			if !strings.Contains(end.GetMessage(), c.want) {
				t.Errorf("%s: got %q, want %q", name, end.GetMessage(), c.want)
			}
		}
	}
	s.expect("POST delete?name=web-new&id="+id, nil, http.StatusConflict, "has the ID")
	s.expect("POST delete?name=web-db.retired&id="+id, nil, http.StatusOK, "")
	s.awaitFiles("web-new")
	audit := s.Mezzo("audit", "--by", "web").Stdout
	for _, want := range []string{"READ_LOCAL_VOLUME", "WRITE_LOCAL_VOLUME", "local/web-db to local/web-db.retired"} {
		if !strings.Contains(audit, want) {
			t.Errorf("the audit trail lacks %q:\n%s", want, audit)
		}
	}
}

func TestFailedVolumeTransfers(t *testing.T) {
	t.Parallel()
	s := startVolumeSite(t, "", "")
	for _, request := range []string{
		"GET export?name=payroll", "PUT import?name=payroll", "POST snapshot?name=payroll&to=web-x", "POST snapshot?name=web-db&to=payroll",
		"POST rename?name=payroll&to=web-x", "POST rename?name=web-db&to=payroll",
	} {
		s.expect(request, nil, http.StatusForbidden, "not authorized")
	}
	s.expect("GET export?name=web-x", nil, http.StatusNotFound, "no such volume")
	s.expect("GET export?name=web-db&id=other", nil, http.StatusConflict, "has the ID")
	s.expect("POST snapshot?name=web-db", nil, http.StatusBadRequest, "'to'")
	s.expect("PUT delete?name=web-db", nil, http.StatusMethodNotAllowed, "")
	for request, want := range map[string]string{
		"name=web-db": "exists already", "name=web-x&size=16MiB": "don't fit", "name=web-x&size=300MiB": "truncated",
	} {
		// The refusal arrives while the client is still sending, so the client may see a connection reset instead. Retry if so.
		cluster.Eventually(t, "the import is refused", func() error {
			archive := s.export("name=web-db")
			defer archive.Close()
			response, err := s.send(t.Context(), "PUT import?"+request, io.LimitReader(archive, 50<<20))
			if err != nil {
				return err
			}
			defer response.Body.Close()
			text, err := io.ReadAll(response.Body)
			if err == nil && (response.StatusCode != http.StatusConflict || !strings.Contains(string(text), want)) {
				t.Fatalf("%s: got %d, %.300q; want %q", request, response.StatusCode, text, want)
			}
			return err
		})
	}

	// The caller hangs up in the middle of both streams.
	archive := s.export("name=web-db&idle=true")
	ctx, hangUp := context.WithCancel(t.Context())
	stalled, sink := io.Pipe()
	go func() {
		_, _ = io.CopyN(sink, archive, 40<<20)
		hangUp()
		_ = sink.CloseWithError(archive.Close())
	}()
	if response, err := s.send(ctx, "PUT import?name=web-x&size=300MiB", stalled); err == nil {
		t.Errorf("the import ends with %v", response.Body.Close())
	}
	s.awaitFiles("web-db")
	s.f.Launch(cluster.Shell("after", "test -s data/table", withLocalVolume("web-db", "")))
	s.f.End("after", "STARTING RUNNING FINISHED")

	archive = s.export("name=web-db")
	defer archive.Close()
	ready(t, s.Agents[0].Address, "volume", 0).send(t, syscall.SIGKILL)
	if n, err := io.Copy(io.Discard, archive); err == nil {
		t.Errorf("without the plugin, the export ends as if it were whole, after %d bytes", n)
	}
}

// Uploading an import may take longer than the timeout for other request bodies.
func TestSlowVolumeImport(t *testing.T) {
	t.Parallel()
	s := startVolumeSite(t, `launch_timeout = "5s"`, "")
	archive := s.export("name=web-db")
	defer archive.Close()
	slow, sink := io.Pipe()
	go func() {
		for range 35 {
			_, _ = io.CopyN(sink, archive, 1<<10)
			time.Sleep(time.Second)
		}
		_, err := io.Copy(sink, archive)
		_ = sink.CloseWithError(err)
	}()
	s.expect("PUT import?name=web-new&size=300MiB", slow, http.StatusOK, "sha256")
}

// freeze begins a snapshot, and stops the plugin while the volume is frozen. The channel gets the response's status, or 0.
func (s *volumeSite) freeze(to string) (pluginStatus, <-chan int) {
	s.T.Helper()
	p, status := ready(s.T, s.Agents[0].Address, "volume", 0), make(chan int, 1)
	go func() {
		response, err := s.send(s.T.Context(), "POST snapshot?name=web-db&to="+to, nil)
		if err != nil {
			status <- 0
			return
		}
		_ = response.Body.Close()
		status <- response.StatusCode
	}()
	for len(status) == 0 {
		var draft unix.Stat_t
		if all, _ := filepath.Glob(s.disk + "/@new-*"); len(all) > 0 && unix.Stat(all[0], &draft) == nil && draft.Blocks > 0 {
			p.send(s.T, syscall.SIGSTOP)
			return p, status
		}
		time.Sleep(time.Millisecond)
	}
	s.T.Fatalf("the snapshot has ended too soon, with the status %d", <-status)
	return p, nil
}

// runWriter starts a task that keeps writing to the volume, and returns a function that reports the task's progress.
func (s *volumeSite) runWriter() (progress func() int) {
	s.f.Run(cluster.Shell("writer", "while :; do echo >>data/log; echo; sleep 0.02; done", withLocalVolume("web-db", ""),
		cluster.Health(&mesos.HealthCheck{
			Type: mesos.HealthCheck_COMMAND.Enum(), Command: &mesos.CommandInfo{Value: new("touch data/healthy")}, ConsecutiveFailures: new(uint32(1)),
			DelaySeconds: new(0.0), IntervalSeconds: new(0.2), TimeoutSeconds: new(2.0), GracePeriodSeconds: new(0.0),
		})))
	s.f.AwaitHealth("writer", true)
	output := fmt.Sprintf("/proc/%d/cwd/stdout", cluster.ProcessesOf(s.T, s.f.Latest("writer"))[0].PID) // readable without the agent
	return func() int {
		printed, err := os.ReadFile(output)
		if err != nil {
			s.T.Fatal(err)
		}
		return len(printed)
	}
}

func awaitProgress(t *testing.T, progress func() int) {
	t.Helper()
	before := progress()
	cluster.Eventually(t, "the writer continues", func() error {
		if progress() < before+3 {
			return errors.New("it's frozen")
		}
		return nil
	})
}

// Health checks and launches don't fail, even if a snapshot keeps the volume frozen for a long time.
func TestTasksOutlastSnapshot(t *testing.T) {
	t.Parallel()
	s := startVolumeSite(t, `launch_timeout = "3s"`, "")
	progress := s.runWriter()
	p, status := s.freeze("web-copy")
	before := progress()
	s.f.Launch(cluster.Shell("late", "touch data/late", withLocalVolume("web-db", "")))
	time.Sleep(5 * time.Second)
	after := progress()
	p.send(t, syscall.SIGCONT)
	if got := <-status; got != http.StatusOK || after > before+1 {
		t.Errorf("the snapshot has the status %d, and the writer has gone from %d to %d meanwhile", got, before, after)
	}
	s.f.End("late", "STARTING RUNNING FINISHED")
	awaitProgress(t, progress)
	s.f.Launch(cluster.Shell("copy", "test -s data/log -a ! -e data/late", withLocalVolume("web-copy", "")))
	s.f.End("copy", "STARTING RUNNING FINISHED")
	if last := s.f.Latest("writer"); last.GetState() != mesos.TaskState_TASK_RUNNING || !last.GetHealthy() {
		t.Errorf("the writer has the status %v", last)
	}
}

func TestVolumeThawsAfterKill(t *testing.T) {
	t.Parallel()
	s := startVolumeSite(t, "", "cgroup {}") // the agent kills every process in the plugin's cgroup
	a, progress := s.Agents[0], s.runWriter()
	p, status := s.freeze("web-copy")
	p.send(t, syscall.SIGKILL)
	if got := <-status; got != http.StatusServiceUnavailable {
		t.Errorf("the snapshot has the status %d", got)
	}
	awaitProgress(t, progress)
	ready(t, a.Address, "volume", p.PID)
	s.awaitFiles("web-db")
	if strings.Contains(a.Output(), "thawed after a crash") {
		t.Error("the volume stayed frozen until the plugin was back")
	}

	p, _ = s.freeze("web-copy")
	a.Kill()
	_ = syscall.Kill(p.PID, syscall.SIGKILL) // it may have ended with the agent
	awaitProgress(t, progress)
	s.Restart(a)
	s.awaitFiles("web-db")
}
