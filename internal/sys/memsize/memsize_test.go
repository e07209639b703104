package memsize

import (
	"testing"
	"testing/fstest"
)

func TestCgroupLimit(t *testing.T) {
	t.Parallel()
	const v1, v2, none = "sys/fs/cgroup/memory/", "sys/fs/cgroup/", "9223372036854771712"
	for name, tt := range map[string]struct {
		groups string
		files  map[string]string
		want   int64
	}{
		"no cgroups":       {},
		"v2":               {"0::/a/b", map[string]string{v2 + "a/b/memory.max": "100", v2 + "a/memory.max": "max"}, 100},
		"v2, an ancestor":  {"0::/a/b", map[string]string{v2 + "a/b/memory.max": "100", v2 + "a/memory.max": "50"}, 50},
		"v2, a namespace":  {"0::/", map[string]string{v2 + "memory.max": "70"}, 70},
		"v2, no limit":     {"0::/a", map[string]string{v2 + "a/memory.max": "max"}, 0},
		"v1":               {"5:cpu:/c\n4:memory:/a\n0::/", map[string]string{v1 + "a/memory.limit_in_bytes": "100", v1 + "c/memory.limit_in_bytes": "1"}, 100},
		"v1, in Docker":    {"4:memory:/docker/1", map[string]string{v1 + "memory.limit_in_bytes": "80"}, 80},
		"v1, no limit":     {"4:memory:/a", map[string]string{v1 + "a/memory.limit_in_bytes": none}, 0},
		"outside its root": {"0::/../../a", map[string]string{v2 + "memory.max": "70"}, 70},
	} {
		root := fstest.MapFS{"proc/self/cgroup": {Data: []byte(tt.groups + "\n")}}
		for file, text := range tt.files {
			root[file] = &fstest.MapFile{Data: []byte(text + "\n")}
		}
		if got := cgroupLimit(root); got != tt.want {
			t.Errorf("%s: got %d, want %d", name, got, tt.want)
		}
	}
}

func TestUsable(t *testing.T) {
	t.Parallel()
	if usable, all := Usable(), Machine(); usable < 16<<20 || usable > all {
		t.Errorf("%d of the machine's %d bytes are usable", usable, all)
	}
}
