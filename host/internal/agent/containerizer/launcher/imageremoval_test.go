//go:build linux

package launcher

import (
	"log/slog"
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"

	"github.com/mezzo-cluster/mezzo/host/internal/agent/containerizer"
	"github.com/mezzo-cluster/mezzo/host/internal/agent/containerizer/image"
)

// While the files of four of a principal's containers are being removed, its other containers wait, and so do its new ones. Other
// principals don't.
func TestImageFilesAreRemovedInTurn(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		folder := t.TempDir()
		store, err := image.New(image.Config{Folder: folder, Backend: "copy", Log: slog.New(slog.DiscardHandler)})
		if err != nil {
			t.Fatal(err)
		}
		l := &Launcher{images: store, ctx: t.Context()}
		of := func(principal, id string) *container {
			return &container{id: id, spec: containerizer.Spec{Principal: principal}, record: record{Principal: principal, Image: &image.Image{}}}
		}
		remove := func(c *container) {
			if err := l.removeImageFiles(c); err != nil {
				t.Error(err)
			}
		}
		for _, id := range []string{"mallorys", "shops"} {
			if err := os.Mkdir(filepath.Join(folder, "containers", id), 0o700); err != nil {
				t.Fatal(err)
			}
		}
		var finish func()
		for range removalsAtOnce {
			finish, _ = l.removing.take(t.Context(), &containerizer.Spec{Principal: "mallory"}, removalsAtOnce)
		}
		go remove(of("mallory", "mallorys"))
		remove(of("mallory", "without-files"))
		remove(of("shop", "shops"))
		synctest.Wait()
		if !store.HasFiles("mallorys") || store.HasFiles("shops") {
			t.Errorf("mallory has files: %v; shop has files: %v", store.HasFiles("mallorys"), store.HasFiles("shops"))
		}
		admitted := make(chan struct{})
		go func() {
			if done, err := l.takeRoom(&container{ctx: t.Context(), spec: containerizer.Spec{Principal: "mallory", Image: &containerizer.Image{}}}); err == nil {
				done()
				close(admitted)
			}
		}()
		synctest.Wait()
		select {
		case <-admitted:
			t.Error("mallory can launch containers faster than their files are removed")
		default:
		}
		finish()
		<-admitted
		if synctest.Wait(); store.HasFiles("mallorys") {
			t.Error("the files weren't removed in their turn")
		}
	})
}
