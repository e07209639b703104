//go:build linux

package hostile

import (
	"archive/tar"
	"archive/zip"
	"bytes"
	"compress/gzip"
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"io"
	"maps"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/klauspost/compress/zstd"
	"github.com/ulikunitz/xz"

	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/test/cluster"
)

// maxFetching is how much memory, in MB, a principal's downloads may use beyond its tasks' requests. Their limit is 25 MB, but mezzo-fetch
// takes a moment to notice that it's over. On a busy machine, only the operating system's higher limit is guaranteed.
const maxFetching = 100

// A tenant's tasks request next to nothing, and fetch whatever takes the most memory, all at once.
func TestEverythingAtTheFetcher(t *testing.T) {
	c := start(t, cluster.Site{Agent: "fetcher_spare_memory = 0\nimages { backend = \"copy\" }"})
	f := cluster.Subscribe(t, c, as(mallory))
	d, zeros := newDepot(t), tarOf(&tar.Header{Name: "zeros", Size: 16 << 20})
	var wordy []*tar.Header // more than the system allows, if each name keeps its whole header in memory
	for i := range 120 {
		wordy = append(wordy, &tar.Header{Name: fmt.Sprint("é", i, "/"), PAXRecords: map[string]string{"comment": strings.Repeat("x", 1e6)}})
	}
	wideXZ := xzOf(zeros, 30) // 128 MiB
	const tooMuch = "needs more than 24 MiB of memory: raise the mem"
	attacks := map[string]struct {
		change cluster.Change
		says   string // empty if the task gets as far as its command
	}{
		"xz":          {d.uri("zeros.tar.xz", wideXZ), ""},
		"zip":         {d.uri("many.zip", zipOf(100_000)), "needs 43 MiB of memory because of a zip directory of 100000 files"},
		"lying-zip":   {d.uri("lying.zip", understated(zipOf(2<<16+1))), tooMuch},
		"tar-headers": {d.uri("wordy.tgz", gzipOf(tarOf(wordy...))), ""},
		"tar-names":   {d.uri("deep.tgz", deepFolders()), tooMuch},
		"zstd":        {d.image("zstd", "zstd", zeros, zstdOf(zeros, 128<<20)), "needs 152 MiB of memory because of a zstd window of 128 MiB"},
		"xz-layer":    {d.image("xz", "gzip", zeros, wideXZ), "Command exited"},
		"manifest":    {d.manifest("wide", `{"schemaVersion":2,"layers":[`+strings.Repeat("{},", 1<<20)+`{}]}`), tooMuch},
		"long":        {d.manifest("long", strings.Repeat(" ", 60<<20)), tooMuch},
	}
	var tasks []*mesos.TaskInfo
	for name, a := range attacks {
		for i := range 2 {
			tasks = append(tasks, cluster.Shell(fmt.Sprint(name, i), "true", a.change, requesting(float64(1+i))))
		}
	}
	peak := watchFetching(t, c.Agents[0].PID())
	f.Launch(tasks...)
	for name, a := range attacks {
		for i := range 2 {
			checkEnd(f, fmt.Sprint(name, i), a.says)
		}
	}
	if mb := peak(); mb > maxFetching {
		t.Errorf("mezzo-fetch took %d MB; the limit is %d MB", mb, maxFetching)
	} else {
		t.Logf("mezzo-fetch +%d MB", mb)
	}
}

// Ordinary archives and images need no more than the smallest request. For others, the request that the error names is enough.
func TestFetchingWithinTheRequest(t *testing.T) {
	t.Parallel()
	c := start(t, cluster.Site{})
	f := cluster.Subscribe(t, c, as(shop))
	d, zeros := newDepot(t), tarOf(&tar.Header{Name: "zeros", Size: 10 << 20})
	ordinary, long := d.uri("zeros.tar.xz", xzOf(zeros, 22)), d.image("long", "zstd", zeros, zstdOf(zeros, 32<<20))
	f.Launch(
		cluster.Shell("xz", "test -s zeros", ordinary),
		cluster.Shell("tiny", "true", ordinary, requesting(1)),
		cluster.Shell("zip", "true", d.uri("many.zip", zipOf(100_000)), requesting(43)),
		cluster.Shell("zstd", "true", d.image("zstd", "zstd", zeros, zstdOf(zeros, 8<<20)), requesting(1)),
		cluster.Shell("long", "true", long, requesting(50)),
	)
	// The images have no shell, and the zip file's first entry is invalid.
	for id, says := range map[string]string{"xz": "", "tiny": "", "zip": "outside the sandbox", "zstd": "Command exited", "long": "Command exited"} {
		checkEnd(f, id, says)
	}
}

// A group's URIs are fetched in its cgroups, where they can use the task's request. Its images are pulled outside, with little memory.
func TestFetchingForGroups(t *testing.T) {
	t.Parallel()
	c := start(t, cluster.Site{})
	f := cluster.Subscribe(t, c, as(mallory))
	d, zeros := newDepot(t), tarOf(&tar.Header{Name: "zeros", Size: 10 << 20})
	ordinary, wide := d.uri("zeros.tar.xz", xzOf(zeros, 22)), d.uri("many.zip", zipOf(50_000))
	image, long := d.image("zstd", "zstd", zeros, zstdOf(zeros, 8<<20)), d.image("long", "zstd", zeros, zstdOf(zeros, 32<<20))
	for _, task := range []struct {
		id     string
		change cluster.Change
		mem    float64
		says   string
	}{
		{"xz", ordinary, 1, ""}, {"zip", wide, 64, "outside the sandbox"}, {"zstd", image, 256, "Command exited"},
		{"long", long, 256, "share_cgroups = false"},
	} {
		f.LaunchGroup(cluster.DefaultExecutor(task.id), cluster.Shell(task.id, "true", task.change, requesting(task.mem)))
		checkEnd(f, task.id, task.says)
	}
}

// A download runs in its group's cgroups, or else with a lower CPU priority.
func TestDownloadsLeaveTheAgentAlone(t *testing.T) {
	t.Parallel()
	c := start(t, cluster.Site{})
	f, agent := cluster.Subscribe(t, c, as(mallory)), c.Agents[0]
	var seen atomic.Value // the cgroups and nice values of the download's threads
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		seen.Store(fetchingThreads(agent.PID()))
		w.WriteHeader(http.StatusNotFound)
	}))
	defer server.Close()
	d := &depot{host: server.Listener.Addr().String(), files: map[string][]byte{}}
	check := func(id string, want ...string) {
		t.Helper()
		checkEnd(f, id, "404")
		threads, _ := seen.Swap([]string{}).([]string)
		if len(threads) == 0 {
			t.Errorf("task %s: found no mezzo-fetch", id)
		}
		for _, thread := range threads {
			for _, pattern := range want {
				if !regexp.MustCompile(pattern).MatchString(thread) {
					t.Fatalf("task %s: a thread of mezzo-fetch doesn't match %q:\n%s", id, pattern, thread)
				}
			}
		}
	}
	inCgroup := `(?m)(\b%s\b.*|^0:):.*/mezzo/` + agent.Instance() + "/"
	f.LaunchGroup(cluster.DefaultExecutor("group"), cluster.Shell("grouped", "true", d.uri("file", nil)))
	check("grouped", fmt.Sprintf(inCgroup, "memory"), fmt.Sprintf(inCgroup, "cpu"))
	f.Launch(cluster.Shell("uri", "true", d.uri("file", nil)))
	check("uri", "nice 5")
	f.Launch(cluster.Shell("image", "true", d.manifest("image", "")))
	check("image", "nice 5")
}

// fetchingThreads returns the cgroups and the nice value of each thread of an agent's mezzo-fetch processes.
func fetchingThreads(agent int) (all []string) {
	for pid := range fetchers(agent) {
		threads, _ := filepath.Glob("/proc/" + pid + "/task/*")
		for _, thread := range threads {
			const nice = 18
			cgroups, _ := os.ReadFile(thread + "/cgroup")
			if stat, err := os.ReadFile(thread + "/stat"); err == nil {
				all = append(all, fmt.Sprintf("%snice %s", cgroups, bytes.Fields(stat)[nice]))
			}
		}
	}
	return all
}

func requesting(mem float64) cluster.Change {
	return cluster.Resources(cluster.Scalar("cpus", 0.01), cluster.Scalar("mem", mem))
}

func checkEnd(f *cluster.Framework, id, says string) {
	f.T.Helper()
	s := f.AwaitStatus(id, "ends", func(s *mesos.TaskStatus) bool { return cluster.Terminal(s.GetState()) })
	if (says == "") != (s.GetState() == mesos.TaskState_TASK_FINISHED) || !strings.Contains(s.GetMessage(), says) {
		f.T.Errorf("task %s is %s: %.500s; want %q", id, s.GetState(), s.GetMessage(), says)
	}
}

// watchFetching keeps sampling the total memory of an agent's mezzo-fetch processes. peak stops the sampling and returns the maximum, in
// MB.
func watchFetching(t *testing.T, agent int) (peak func() int) {
	stop, most := make(chan struct{}), make(chan int, 1)
	go func() {
		for kb := 0; ; kb = max(kb, fetchingKB(agent)) {
			select {
			case <-time.After(3 * time.Millisecond):
				continue
			case <-stop:
			case <-t.Context().Done():
			}
			most <- kb * 1024 / 1e6
			return
		}
	}()
	return func() int { close(stop); return <-most }
}

// fetchingKB returns the memory of an agent's mezzo-fetch processes. It leaves out the executable, which they all share.
func fetchingKB(agent int) (sum int) {
	for _, status := range fetchers(agent) {
		if _, rest, ok := strings.Cut(status, "RssAnon:"); ok {
			kb, _ := strconv.Atoi(strings.Fields(rest)[0])
			sum += kb
		}
	}
	return sum
}

// fetchers returns the status files of an agent's mezzo-fetch processes, by process ID.
func fetchers(agent int) map[string]string {
	found := map[string]string{}
	lists, _ := filepath.Glob(fmt.Sprintf("/proc/%d/task/*/children", agent))
	for _, list := range lists {
		children, _ := os.ReadFile(list)
		for pid := range strings.FieldsSeq(string(children)) {
			status, _ := os.ReadFile("/proc/" + pid + "/status") // it may have ended
			if bytes.HasPrefix(status, []byte("Name:\tmezzo-fetch")) {
				found[pid] = string(status)
			} else if runtime, err := strconv.Atoi(pid); err == nil && bytes.HasPrefix(status, []byte("Name:\tisolator-linux")) { // it pulls images
				maps.Copy(found, fetchers(runtime))
			}
		}
	}
	return found
}

// depot serves files and images. Add them before the first request.
type depot struct {
	host  string
	files map[string][]byte
}

func newDepot(t *testing.T) *depot {
	d := &depot{files: map[string][]byte{}}
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Content-Type", "application/vnd.oci.image.manifest.v1+json")
		_, _ = w.Write(d.files[r.URL.Path])
	}))
	t.Cleanup(server.Close)
	d.host = server.Listener.Addr().String()
	return d
}

func (d *depot) uri(name string, content []byte) cluster.Change {
	d.files["/"+name] = content
	return cluster.Fetching(&mesos.CommandInfo_URI{Value: new("http://" + d.host + "/" + name)})
}

func (d *depot) manifest(name, text string) cluster.Change {
	d.files["/v2/"+name+"/manifests/latest"] = []byte(text)
	return func(t *mesos.TaskInfo) {
		t.Container = &mesos.ContainerInfo{Type: mesos.ContainerInfo_MESOS.Enum(), Mesos: &mesos.ContainerInfo_MesosInfo{
			Image: &mesos.Image{Type: mesos.Image_DOCKER.Enum(), Docker: &mesos.Image_Docker{Name: new(d.host + "/" + name)}},
		}}
	}
}

// blob adds a part of an image, and returns its descriptor.
func (d *depot) blob(name, kind string, content []byte) string {
	digest := fmt.Sprintf("sha256:%x", sha256.Sum256(content))
	d.files["/v2/"+name+"/blobs/"+digest] = content
	return fmt.Sprintf(`{"mediaType":"application/vnd.oci.image.%s","size":%d,"digest":%q}`, kind, len(content), digest)
}

// image adds an image with one layer.
func (d *depot) image(name, format string, layer, compressed []byte) cluster.Change {
	config := d.blob(name, "config.v1+json", fmt.Appendf(nil, `{"rootfs":{"type":"layers","diff_ids":["sha256:%x"]}}`, sha256.Sum256(layer)))
	return d.manifest(name, `{"schemaVersion":2,"config":`+config+`,"layers":[`+d.blob(name, "layer.v1.tar+"+format, compressed)+`]}`)
}

// written passes content through a writer and returns the output. It ignores errors, because writing to memory doesn't fail.
func written[W io.WriteCloser](content []byte, open func(io.Writer) (W, error)) []byte {
	var b bytes.Buffer
	w, _ := open(&b)
	_, _ = w.Write(content)
	_ = w.Close()
	return b.Bytes()
}

func gzipOf(content []byte) []byte {
	return written(content, func(w io.Writer) (*gzip.Writer, error) { return gzip.NewWriterLevel(w, gzip.BestSpeed) })
}

func zstdOf(content []byte, window int) []byte {
	return written(content, func(w io.Writer) (*zstd.Encoder, error) { return zstd.NewWriter(w, zstd.WithWindowSize(window)) })
}

// xzOf compresses content, and sets the code for the dictionary size in the first block's header. 22 means 8 MiB, as with xz -6.
func xzOf(content []byte, dictionary byte) []byte {
	b := written(content, xz.WriterConfig{DictCap: 4096}.NewWriter)
	b[16] = dictionary
	binary.LittleEndian.PutUint32(b[20:], crc32.ChecksumIEEE(b[12:20]))
	return b
}

// tarOf returns an archive whose files contain zeros.
func tarOf(entries ...*tar.Header) []byte {
	var b bytes.Buffer
	w := tar.NewWriter(&b)
	for _, h := range entries {
		h.Mode = 0o755
		_ = w.WriteHeader(h)
		_, _ = w.Write(make([]byte, h.Size))
	}
	_ = w.Close()
	return b.Bytes()
}

// deepFolders returns a tgz archive whose folder names have 120 MB together. If mezzo-fetch doesn't notice that, the system stops it.
func deepFolders() []byte {
	const end = 1024
	one := tarOf(&tar.Header{Name: strings.Repeat(strings.Repeat("x", 249)+"/", 16)})
	return bytes.Repeat(gzipOf(bytes.Repeat(one[:len(one)-end], 100)), 300)
}

// zipOf returns an archive whose entries are invalid, so that only its directory is read.
func zipOf(files int) []byte {
	var b bytes.Buffer
	w := zip.NewWriter(&b)
	for range files {
		_, _ = w.CreateRaw(&zip.FileHeader{Name: ".."})
	}
	_ = w.Close()
	return b.Bytes()
}

// understated makes a zip64 file claim that it has one entry. Readers compare only the lowest 16 bits of that number.
func understated(archive []byte) []byte {
	end := archive[bytes.LastIndex(archive, []byte("PK\x06\x06")):]
	binary.LittleEndian.PutUint64(end[32:], 1) // entries
	binary.LittleEndian.PutUint64(end[40:], 1) // bytes
	return archive
}
