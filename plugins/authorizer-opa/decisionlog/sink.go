package decisionlog

import (
	"bytes"
	"cmp"
	"compress/gzip"
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"

	"github.com/mezzo-cluster/mezzo/plugins/authorizer-opa/remote"
	"github.com/mezzo-cluster/mezzo/sdk"
)

// toFile opens the file for each batch, so other programs can rotate it, too.
func toFile(c Config, h sdk.Host) (func(context.Context, [][]byte) error, error) {
	path := c.File
	if !filepath.IsAbs(path) {
		path = filepath.Join(h.DataDir, path)
	}
	if _, err := os.Stat(filepath.Dir(path)); err != nil {
		return nil, sdk.ConfigError(err, "decision_log", "file")
	}
	if err := checkWritable(path); err != nil { // only a warning: without an authorizer, the daemon would refuse every request
		h.Warn(fmt.Errorf("can't write the decision log: %w; use a folder that the plugin's user can write to, "+
			"or a relative path, which starts in the plugin's data folder", err), "decision_log", "file")
	}
	return func(_ context.Context, batch [][]byte) error {
		if info, err := os.Stat(path); err == nil && info.Size() >= int64(c.MaxSize) {
			if err := os.Rename(path, path+".1"); err != nil {
				return err
			}
		}
		f, err := os.OpenFile(path, os.O_WRONLY|os.O_APPEND|os.O_CREATE, 0o600)
		if err != nil {
			return err
		}
		n, err := f.Write(append(bytes.Join(batch, []byte("\n")), '\n'))
		if info, statErr := f.Stat(); err != nil && statErr == nil {
			_ = f.Truncate(info.Size() - int64(n)) // a full disk must not leave half a line
		}
		return errors.Join(err, f.Close())
	}, nil
}

// checkWritable reports why this process couldn't append to a file, or create and rotate it. It leaves no file behind, because
// `mezzo doctor` starts the plugin, too.
func checkWritable(path string) error {
	if info, err := os.Stat(path); err == nil {
		if !info.Mode().IsRegular() && !info.IsDir() { // opening a pipe would wait for its reader
			return nil
		}
		f, err := os.OpenFile(path, os.O_WRONLY|os.O_APPEND, 0)
		switch {
		case err == nil:
			_ = f.Close() // nothing was written
		case errors.Is(err, os.ErrPermission) && info.Size() > 0:
			// The daemon's plugin may have written it. With user = "dynamic", the doctor's has another ID.
		default:
			return err
		}
	}
	folder := filepath.Dir(path)
	f, err := os.CreateTemp(folder, ".check")
	if err != nil {
		return fmt.Errorf("create a file in %s: %w", folder, cmp.Or(errors.Unwrap(err), err))
	}
	_, err = f.WriteString("\n") // the disk may be full
	return errors.Join(err, f.Close(), os.Remove(f.Name()))
}

// toServer posts each batch as a compressed JSON array, as OPA does.
func toServer(c remote.Config) (func(context.Context, [][]byte) error, error) {
	server, err := remote.New(c, "decision_log")
	return func(ctx context.Context, batch [][]byte) error {
		var body bytes.Buffer
		packer := gzip.NewWriter(&body)
		fmt.Fprintf(packer, "[%s]", bytes.Join(batch, []byte(",")))
		_ = packer.Close() // writes to memory
		resp, err := server.Do(ctx, http.MethodPost, http.Header{"Content-Type": {"application/json"}, "Content-Encoding": {"gzip"}}, body.Bytes())
		if err != nil {
			return err
		}
		defer resp.Body.Close()
		if resp.StatusCode/100 != 2 {
			return fmt.Errorf("the server answered with status %d", resp.StatusCode)
		}
		return nil
	}, err
}
