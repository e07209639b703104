//go:build linux

package hostile

import (
	"bytes"
	"errors"
	"io"
	"net/http"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"

	"github.com/mezzo-cluster/mezzo/sdk/mesos/recordio"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/sdk/mesos/v1/scheduler"
	"github.com/mezzo-cluster/mezzo/test/cluster"
)

// A tenant's heavy updates don't cut off another one that takes a few seconds to read the state or its events.
func TestUpdatesDontCutOffReaders(t *testing.T) {
	c := start(t, cluster.Site{})
	for range 140 { // 8 MB of JSON, which is more than a connection buffers
		cluster.Subscribe(t, c, as(shop), cluster.Speaking(cluster.Protobuf), func(f *cluster.Framework) {
			f.Info.Labels = &mesos.Labels{Labels: []*mesos.Label{{Key: proto.String(strings.Repeat(`"`, 30_000))}}}
		}).Suppress()
	}
	open := func(call string) io.Reader {
		req, _ := http.NewRequestWithContext(t.Context(), http.MethodPost, "http://"+c.Address+"/api/v1", strings.NewReader(`{"type": "`+call+`"}`))
		req.SetBasicAuth(shop.Principal, shop.Secret)
		req.Header.Set("Content-Type", "application/json")
		req.Header.Set("Accept-Encoding", "identity")
		resp, err := http.DefaultClient.Do(req) //nolint:bodyclose // it ends with the test
		if err != nil || resp.StatusCode != http.StatusOK {
			t.Fatalf("%s: %v, %v", call, resp, err)
		}
		return resp.Body
	}
	state, events := open("GET_STATE"), recordio.NewReader(open("SUBSCRIBE"), 64<<20)

	f := cluster.Subscribe(t, c, as(mallory), cluster.Speaking(cluster.Protobuf))
	update := &scheduler.Call{}
	text := `{"type":"UPDATE_FRAMEWORK","update_framework":{` + strings.ReplaceAll(constraints(25), `(\\pL){1000}`, "a") + `}}`
	if err := (protojson.UnmarshalOptions{AllowPartial: true}).Unmarshal([]byte(text), update); err != nil {
		t.Fatal(err)
	}
	update.UpdateFramework.FrameworkInfo = proto.CloneOf(f.Info)
	update.UpdateFramework.FrameworkInfo.Id = f.ID
	for range 200 { // each counts as 400 KiB
		if err, refused := f.Send(update), (*cluster.RefusalError)(nil); err != nil && (!errors.As(err, &refused) || refused.Status != http.StatusOK) {
			t.Fatal(err)
		}
	}
	time.Sleep(1200 * time.Millisecond) // everybody may be behind for a second

	if _, err := io.Copy(io.Discard, state); err != nil {
		t.Errorf("read the state: %v", err)
	}
	cluster.Subscribe(t, c, as(shop))
	for _, want := range []string{"SUBSCRIBED", "HEARTBEAT", "FRAMEWORK_ADDED"} {
		for got := []byte(nil); !bytes.Contains(got, []byte(want)); {
			var err error
			if got, err = events.Next(); err != nil {
				t.Fatalf("wait for %s: %v", want, err)
			}
		}
	}
}
