//go:build unix

package plugin

import (
	"context"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/mezzo-cluster/mezzo/sdk/proto/kind"
)

func TestOnlyTheNegotiatedVersionIsCalled(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	f.start(spec(t, "authorizer", "good"))
	conn := f.Of("authorizer")[0].Conn()
	const service = "/mezzo.authorizer.v10.AuthorizerService/"
	_, opening := conn.NewStream(t.Context(), &grpc.StreamDesc{ServerStreams: true}, service+"Revisions")
	for _, err := range []error{opening, conn.Invoke(t.Context(), service+"Authorize", nil, nil)} {
		if err == nil || !strings.Contains(err.Error(), "the negotiated contract is mezzo.authorizer.v1.") {
			t.Errorf("got error %v, want one that names the negotiated contract", err)
		}
	}
}

// failing makes each attempt of a call fail with its error.
type failing func() error

func (f failing) GetRequestMetadata(context.Context, ...string) (map[string]string, error) {
	return nil, f()
}
func (failing) RequireTransportSecurity() bool { return false }

func TestTimeoutsDontHideWhyACallWasRepeated(t *testing.T) {
	t.Parallel()
	p := newFixture(t).start(spec(t, "authorizer", "good"))
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	attempts := 0
	err := p.WaitingConn().Invoke(ctx, "/mezzo.authorizer.v1.AuthorizerService/Authorize", nil, nil, grpc.PerRPCCredentials(failing(func() error {
		switch attempts++; attempts {
		case 1:
			return status.Error(codes.Unavailable, "the disk is busy")
		case 3:
			cancel()
		}
		return status.Error(codes.DeadlineExceeded, "too late")
	})))
	if status.Convert(err).Message() != "the disk is busy" {
		t.Errorf("got error %v after %d attempts, want that of the first", err, attempts)
	}
}

// The host must not agree to a version that it can't call.
func TestEachVersionHasAFacade(t *testing.T) {
	t.Parallel()
	for _, name := range kind.Names() {
		k, _ := kind.Find(name)
		for _, service := range k.Services {
			file := strings.Split(service, ".")[2] + ".go"
			_, err := os.Stat(filepath.Join(name, file))
			if _, small := os.Stat(name + file); err != nil && small != nil { // small kinds have no package of their own
				t.Errorf("%s has no facade: %v", service, err)
			}
		}
	}
}
