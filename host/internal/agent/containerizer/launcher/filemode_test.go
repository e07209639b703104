package launcher

import "testing"

func TestFileModesHaveOnlyPermissions(t *testing.T) {
	t.Parallel()
	modes, err := fileModes(map[string]string{"file_mode:/etc//a": "0644", "file_mode:./b": "755", "other": "x"})
	if err != nil || len(modes) != 2 || modes["/etc/a"] != 0o644 || modes["b"] != 0o755 {
		t.Errorf("got %v, %v", modes, err)
	}
	for _, mode := range []string{"4755", "2755", "1777", "0", "", "-1", "888", "rw"} {
		if _, err := fileModes(map[string]string{"file_mode:a": mode}); err == nil {
			t.Errorf("%q was accepted", mode)
		}
	}
}
