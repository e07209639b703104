//go:build linux

package docker

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/mezzo-cluster/mezzo/sdk"
)

// api calls drivers over the Docker volume plugin protocol: JSON over HTTP, mostly on Unix sockets.
// See https://docs.docker.com/engine/extend/plugins_volume.
type api struct{ folders folders }

// request has the fields of all requests.
type request struct {
	Name string            `json:"Name"`
	ID   string            `json:"ID,omitempty"`
	Opts map[string]string `json:"Opts,omitempty"`
}

// response has the fields that we need from all responses.
type response struct {
	Implements []string `json:"Implements"`
	Mountpoint string   `json:"Mountpoint"`
	Err        string   `json:"Err"`
}

// quickTimeout limits calls that change nothing. A driver may have to ask a cloud's API, so it gets as long as Docker gives it for Get.
const quickTimeout = time.Minute

// create implements client.
func (a api) create(ctx context.Context, v record, options map[string]string) error {
	d, err := a.activate(ctx, v.Driver)
	if err != nil {
		return err
	}
	defer d.close()
	return d.create(ctx, v.Name, options)
}

// create makes a volume. Like Docker, it uses a volume that the driver has as it is.
func (d *driver) create(ctx context.Context, name string, options map[string]string) error {
	quick, stop := context.WithTimeout(ctx, quickTimeout)
	defer stop()
	var refused *refusal
	if _, err := d.call(quick, "VolumeDriver.Get", request{Name: name}); !errors.As(err, &refused) {
		return err
	}
	if _, err := d.call(ctx, "VolumeDriver.Create", request{Name: name, Opts: options}); err != nil {
		return fmt.Errorf("create the volume: %w", err)
	}
	return nil
}

// mount implements client.
func (a api) mount(ctx context.Context, v record, _ map[string]string) (string, error) {
	d, err := a.activate(ctx, v.Driver)
	if err != nil {
		return "", err
	}
	defer d.close()
	r, err := d.call(ctx, "VolumeDriver.Mount", request{Name: v.Name, ID: v.ID})
	if err == nil && r.Mountpoint == "" { // old drivers say it only here
		r, err = d.call(ctx, "VolumeDriver.Path", request{Name: v.Name})
	}
	return r.Mountpoint, err
}

// unmount implements client.
func (a api) unmount(ctx context.Context, v record) error {
	d, err := a.activate(ctx, v.Driver)
	if errors.Is(err, errNoDriver) {
		return sdk.Errorf(sdk.Unavailable, "%w", err) // perhaps it's being restarted
	}
	if err != nil {
		return err
	}
	defer d.close()
	_, err = d.call(ctx, "VolumeDriver.Unmount", request{Name: v.Name, ID: v.ID})
	return err
}

// activate finds a driver and greets it.
func (a api) activate(ctx context.Context, name string) (*driver, error) {
	d, err := a.folders.find(name)
	if err != nil {
		return nil, err
	}
	ctx, stop := context.WithTimeout(ctx, quickTimeout)
	defer stop()
	r, err := d.call(ctx, "Plugin.Activate", nil)
	if err == nil && !slices.Contains(r.Implements, "VolumeDriver") {
		err = sdk.Errorf(sdk.FailedPrecondition, "the Docker plugin %q isn't a volume driver; it is: %s", name, strings.Join(r.Implements, ", "))
	}
	if err != nil {
		d.close()
		return nil, err
	}
	return d, nil
}

// refusal is an error that a driver answers with.
type refusal struct{ driver, text string }

// Error implements error.
func (r *refusal) Error() string { return fmt.Sprintf("driver %q: %s", r.driver, r.text) }

// maxAnswer limits how much of a driver's answer is read.
const maxAnswer = 1 << 20

// call sends a request to the driver. Its error says what the driver did wrong.
func (d *driver) call(ctx context.Context, method string, body any) (response, error) {
	var data []byte
	var err error
	if body != nil {
		if data, err = json.Marshal(body); err != nil {
			return response{}, err
		}
	}
	r, err := http.NewRequestWithContext(ctx, http.MethodPost, d.url+"/"+method, bytes.NewReader(data))
	if err != nil {
		return response{}, sdk.Errorf(sdk.FailedPrecondition, "driver %q: %w", d.name, err)
	}
	r.Header.Set("Accept", "application/vnd.docker.plugins.v1.2+json")
	r.Header.Set("Content-Type", "application/json")
	answer, err := d.client.Do(r)
	if err != nil {
		return response{}, d.unreachable(ctx, method, err)
	}
	defer answer.Body.Close() //nolint:errcheck // it's only read
	if data, err = io.ReadAll(io.LimitReader(answer.Body, maxAnswer)); err != nil {
		return response{}, d.unreachable(ctx, method, err)
	}
	var out response
	if err := json.Unmarshal(data, &out); err != nil && answer.StatusCode == http.StatusOK {
		return response{}, sdk.Errorf(sdk.FailedPrecondition, "driver %q answers %s with %.80q, which isn't what the Docker volume plugin protocol expects", d.name, method, data)
	}
	switch {
	case out.Err != "":
		return response{}, sdk.Errorf(sdk.FailedPrecondition, "%w", &refusal{d.name, fmt.Sprintf("%.1000s", out.Err)})
	case answer.StatusCode != http.StatusOK:
		return response{}, sdk.Errorf(sdk.FailedPrecondition, "%w", &refusal{d.name, fmt.Sprintf("%s answers with status %s: %.200s", method, answer.Status, data)})
	}
	return out, nil
}

// unreachable returns the error of a call that got no answer.
func (d *driver) unreachable(ctx context.Context, method string, err error) error {
	if ctx.Err() != nil {
		return sdk.Errorf(sdk.Unavailable, "driver %q doesn't answer %s; is it working?", d.name, method)
	}
	return sdk.Errorf(sdk.Unavailable, "driver %q can't be reached; is it running? %w", d.name, errors.Unwrap(err))
}
