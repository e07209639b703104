package version

import (
	"runtime/debug"
	"testing"
)

func TestVersionsOfBuilds(t *testing.T) {
	t.Parallel()
	const pinned = "v0.0.0-20300101000000-0123456789ab"
	downloaded := []*debug.Module{{Path: "example.com/other", Version: "v9.0.0", Sum: "h1:a"}, {Path: sdkModule, Version: pinned, Sum: "h1:b"}}
	for _, c := range []struct {
		main       debug.Module
		deps       []*debug.Module
		mezzo, sdk string
	}{
		{debug.Module{Version: "(devel)"}, []*debug.Module{{Path: sdkModule, Version: "(devel)"}}, Source + "-dev", Source},
		{debug.Module{Version: "v1.2.3", Sum: "h1:c"}, downloaded, "v1.2.3", pinned},
		{debug.Module{Version: "v0.0.0-20300202000000-ba9876543210", Sum: "h1:c"}, downloaded, Source + "-dev.20300202000000-ba9876543210", pinned},
	} {
		info := &debug.BuildInfo{Main: c.main, Deps: c.deps}
		if mezzo, sdk := mezzoOf(info), sdkOf(info); mezzo != c.mezzo || sdk != c.sdk {
			t.Errorf("%s: got %s with the SDK %s, want %s with %s", c.main.Version, mezzo, sdk, c.mezzo, c.sdk)
		}
	}
}
