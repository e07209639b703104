package job

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
)

// Diff describes the differences between two versions, one setting in each line. It doesn't reveal secrets.
func Diff(from, to *Version) (lines []string) {
	before, after := from.Spec.settings(), to.Spec.settings()
	for key := range Merge(before, after) {
		// A new image often has no digest yet. Its name shows the change.
		if a, b := before[key], after[key]; a != b && (b != "" || !strings.HasSuffix(key, ".image_digest")) {
			a, b = excerpts(a, b)
			lines = append(lines, fmt.Sprintf("%.200s: %s -> %s", key, cmp.Or(a, "none"), cmp.Or(b, "none")))
		}
	}
	for name, value := range to.Secrets {
		if old := from.Secrets[name]; old != nil && !bytes.Equal(old, value) {
			lines = append(lines, fmt.Sprintf("secret %q: another value", name))
		}
	}
	slices.Sort(lines)
	return lines
}

// excerpts shortens two long texts to where they begin to differ.
func excerpts(a, b string) (string, string) {
	const width, context = 70, 20
	same := 0
	for same < min(len(a), len(b)) && a[same] == b[same] {
		same++
	}
	cut := func(s string) string {
		if same > width-context {
			s = "..." + s[same-context:]
		}
		if len(s) > width {
			s = s[:width] + "..."
		}
		return strings.ToValidUTF8(s, "")
	}
	return cut(a), cut(b)
}

// settings returns the values of a valid spec by paths such as task.port[0].name.
func (s *Spec) settings() map[string]string {
	var tree any
	data, _ := json.Marshal(s)
	_ = json.Unmarshal(data, &tree)
	flat := map[string]string{}
	flatten(flat, "", tree)
	return flat
}

func flatten(into map[string]string, path string, value any) {
	switch v := value.(type) {
	case map[string]any:
		for key, item := range v {
			flatten(into, path+"."+key, item)
		}
	case []any:
		for n, item := range v {
			flatten(into, fmt.Sprintf("%s[%d]", path, n), item)
		}
	default:
		into[path[1:]] = fmt.Sprintf("%#v", v)
	}
}
