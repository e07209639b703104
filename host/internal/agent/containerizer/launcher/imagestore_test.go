package launcher

import (
	"context"
	"encoding/json"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/mezzo-cluster/mezzo/sdk"
	"github.com/mezzo-cluster/mezzo/sdk/isolator"
)

// Older agents managed images themselves, so the image store has no record of their containers. The launcher must tell
// the store which images those containers use.
func TestImagesOfOlderContainersAreHeld(t *testing.T) {
	t.Parallel()
	l := &Launcher{config: Config{Images: &isolator.ImageSettings{}}, containers: map[string]*container{}}
	for id, text := range map[string]string{
		"root":   `{"image": {"name": "app", "digest": "d", "layers": ["a", "b"]}}`,
		"volume": `{"volume_images": [{"name": "app", "digest": "d", "layers": ["a", "b"]}]}`,
		"new":    `{"image": {"name": "other", "digest": "e", "layers": ["c"], "in_store": true}}`,
		"plain":  `{}`,
	} {
		l.containers[id] = &container{}
		if err := json.Unmarshal([]byte(text), &l.containers[id].record); err != nil {
			t.Fatal(err)
		}
	}
	r := l.imageUsers()
	if len(r.Containers) != 4 || len(r.Held) != 1 || !slices.Equal(r.Held[0].Layers, []string{"a", "b"}) ||
		!slices.Equal(slices.Sorted(slices.Values(r.Held[0].Containers)), []string{"root", "volume"}) {
		t.Errorf("the containers are %v, and hold %+v", r.Containers, r.Held)
	}
}

// A long pull is retried each time the plugin is replaced, but a launch doesn't wait forever for a plugin that is down.
func TestImageCallsWaitForThePlugin(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l, calls, down := &Launcher{config: Config{LaunchTimeout: time.Minute}}, 0, sdk.Errorf(sdk.Unavailable, "the plugin is down")
		err := l.callImages(t.Context(), func() error {
			if time.Sleep(time.Hour); calls == 3 {
				return nil
			}
			calls++
			return down
		})
		if err != nil {
			t.Errorf("a long pull: %v", err)
		}
		ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
		defer cancel()
		if err := l.callImages(ctx, func() error { return down }); err == nil || !strings.Contains(err.Error(), "the plugin is down") {
			t.Errorf("without the plugin: %v", err)
		}
	})
}
