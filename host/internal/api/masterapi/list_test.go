package masterapi

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"testing"

	"google.golang.org/protobuf/proto"

	"github.com/mezzo-cluster/mezzo/host/internal/api/endpoint"
	"github.com/mezzo-cluster/mezzo/host/internal/api/view"
	"github.com/mezzo-cluster/mezzo/host/internal/auth"
	"github.com/mezzo-cluster/mezzo/host/internal/link/linkv1"
	"github.com/mezzo-cluster/mezzo/host/internal/loop"
	"github.com/mezzo-cluster/mezzo/host/internal/master"
	"github.com/mezzo-cluster/mezzo/host/internal/master/registry"
	"github.com/mezzo-cluster/mezzo/sdk/allocator"
	"github.com/mezzo-cluster/mezzo/sdk/mesos/mesosjson"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	operator "github.com/mezzo-cluster/mezzo/sdk/mesos/v1/master"
	"github.com/mezzo-cluster/mezzo/sdk/resource"
	"github.com/mezzo-cluster/mezzo/sdk/resource/wire"
)

// withOffers returns a state in which one framework has n offers, each with 500 ranges of ports.
func withOffers(t *testing.T, n int) *master.State {
	t.Helper()
	m := master.New(master.Config{ID: "m"}, registry.NewState(), loop.Time{})
	step := func(ev master.Event) {
		for _, effect := range m.Step(loop.Time{}, ev) {
			if c, ok := effect.(master.Commit); ok {
				m.Step(loop.Time{}, master.Committed{ID: c.ID})
			}
		}
	}
	ports := resource.Resource{Name: "ports", Kind: resource.KindRanges}
	for port := uint64(31000); port < 32000; port += 2 {
		ports.Ranges = append(ports.Ranges, resource.Range{Begin: port, End: port})
	}
	total, _ := resource.New(ports)
	info, err := proto.Marshal(&mesos.AgentInfo{Hostname: new("h"), Resources: wire.ToMesos(total, wire.Format{})})
	if err != nil {
		t.Fatal(err)
	}
	step(master.AllocatorReady{})
	step(master.Subscribe{Stream: "s", Info: &mesos.FrameworkInfo{Name: new("f")}})
	for i := range n {
		conn := master.ConnID(fmt.Sprint(i))
		step(master.AgentConnected{Conn: conn})
		step(master.ReadAgentMessage(conn, 0, &linkv1.ToMaster{Body: &linkv1.ToMaster_Register{Register: &linkv1.Register{AgentInfo: info, Last: true}}}))
		step(master.Allocations{Batch: []allocator.Allocation{{Framework: "m-0000", Role: "*", Agent: fmt.Sprint("m-S", i), Resources: total}}})
	}
	return m.State()
}

// largestWrite records the size of the largest write.
type largestWrite struct {
	*httptest.ResponseRecorder
	size int
}

func (w *largestWrite) Write(b []byte) (int, error) {
	w.size = max(w.size, len(b))
	return w.ResponseRecorder.Write(b)
}

// A framework grows with the cluster, and whatever is being written stays in memory while the client doesn't read.
func TestFrameworkIsWrittenInPieces(t *testing.T) {
	t.Parallel()
	const offers = 1000
	v, err := view.New(t.Context(), auth.NewControl(nil), auth.Principal{}, withOffers(t, offers))
	if err != nil {
		t.Fatal(err)
	}
	for media, decode := range map[endpoint.Media]func([]byte, proto.Message) error{endpoint.JSON: mesosjson.Unmarshal, endpoint.Protobuf: proto.Unmarshal} {
		w, response := &largestWrite{ResponseRecorder: httptest.NewRecorder()}, &operator.Response{Type: operator.Response_GET_FRAMEWORKS.Enum()}
		err := endpoint.Large(w, httptest.NewRequest(http.MethodPost, "/", nil), media, response, listFrameworks(t.Context(), v), v.Err)
		if err != nil || w.size > endpoint.LargeObject {
			t.Errorf("%s: got pieces of up to %d bytes, and %v", media, w.size, err)
		}
		if err := decode(w.Body.Bytes(), response); err != nil {
			t.Fatal(err)
		}
		f := response.GetGetFrameworks().GetFrameworks()[0]
		if len(f.GetOffers()) != offers || len(f.GetOfferedResources()) != 1 || !f.GetActive() || f.GetOfferConstraints() == nil {
			t.Errorf("%s: got %d offers and %d offered resources, or fields are missing", media, len(f.GetOffers()), len(f.GetOfferedResources()))
		}
	}
}
