//go:build linux

package pull

import (
	"slices"
	"strings"
	"testing"

	v1 "github.com/google/go-containerregistry/pkg/v1"
)

func TestChoose(t *testing.T) {
	t.Parallel()
	const ltsc2016, ltsc2019 = "windows/amd64:10.0.14393.7428", "windows/amd64:10.0.17763.6532"
	const ltsc2022, ltsc2025 = "windows/amd64:10.0.20348.2700", "windows/amd64:10.0.26100.2314"
	for _, c := range []struct{ machine, want, others string }{
		{"linux/amd64", "linux/amd64", "linux/amd64/v3 linux/386 unknown/unknown none"},
		{"linux/amd64", "linux/amd64/v2", "linux/386 linux/arm64"},
		{"linux/amd64", "none", "linux/arm64"},
		{"linux/arm64/v8", "linux/arm64/v8", "linux/arm64/v9 linux/arm/v7 linux/amd64"},
		{"linux/arm64/v8", "linux/arm64", "linux/arm64/v8.4 linux/arm/v8"},
		{"linux/arm64/v8", "linux/aarch64", "linux/amd64"},
		{"linux/arm64/v9", "linux/arm64/v9", "linux/arm64/v8 linux/arm64/v9.2"},
		{"linux/arm64/v8", "", "linux/arm/v7 linux/amd64 windows/arm64"},
		{"windows/amd64:10.0.17763", ltsc2019, ltsc2016 + " " + ltsc2022},
		{"windows/amd64:10.0.22631", ltsc2022, ltsc2019 + " " + ltsc2025 + " windows/amd64"},
		{"windows/amd64:10.0.26100", ltsc2025, ltsc2019 + " " + ltsc2022},
		{"windows/amd64:10.0.26200", ltsc2025, ltsc2019 + " " + ltsc2022},
		{"windows/amd64:10.0.26200", ltsc2022, ltsc2019 + " linux/amd64"},
		{"windows/amd64:10.0.20348", ltsc2019, ltsc2016 + " " + ltsc2025}, // an older build can still run under Hyper-V
	} {
		machine, err := v1.ParsePlatform(c.machine)
		if err != nil {
			t.Fatal(err)
		}
		var entries []v1.Descriptor
		for _, text := range strings.Fields(c.others + " " + c.want) {
			d := v1.Descriptor{ArtifactType: text}
			if text != "none" {
				d.Platform, _ = v1.ParsePlatform(text)
			}
			entries = append(entries, d)
		}
		for range 2 { // in either order
			got := ""
			if d := choose(spec(machine), entries); d != nil {
				got = d.ArtifactType
			}
			if got != c.want {
				t.Errorf("%s gets %q, want %q", c.machine, got, c.want)
			}
			slices.Reverse(entries)
		}
	}
}
