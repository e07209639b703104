package errorconv_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/mezzo-cluster/mezzo/sdk"
	"github.com/mezzo-cluster/mezzo/sdk/proto/convert/errorconv"
)

func TestRoundTrip(t *testing.T) {
	t.Parallel()
	for code := sdk.Unknown; code <= sdk.Unimplemented; code++ {
		cause := errors.New("cause")
		err := fmt.Errorf("around: %w", sdk.Errorf(code, "it is %w", cause))
		back := errorconv.FromStatus(errorconv.ToStatus(err))
		if sdk.CodeOf(back) != code || back.Error() != "around: it is cause" || !errors.Is(err, cause) {
			t.Errorf("%s: got %s and %v after a round trip", code, sdk.CodeOf(back), back)
		}
	}
}

func TestOtherErrors(t *testing.T) {
	t.Parallel()
	if errorconv.ToStatus(nil) != nil || errorconv.FromStatus(nil) != nil {
		t.Error("nil must stay nil")
	}
	if got := errorconv.ToStatus(fmt.Errorf("x: %w", context.DeadlineExceeded)); status.Code(got) != codes.DeadlineExceeded {
		t.Errorf("expired context: got %v", got)
	}
	if got := errorconv.ToStatus(errors.New("x")); status.Code(got) != codes.Unknown {
		t.Errorf("error without code: got %v", got)
	}
	if got := errorconv.ToStatus(status.Error(codes.Internal, "x")); status.Code(got) != codes.Internal {
		t.Errorf("status: got %v", got)
	}
	if got := errorconv.FromStatus(status.Error(codes.DataLoss, "x")); sdk.CodeOf(got) != sdk.Unknown || got.Error() != "DataLoss: x" {
		t.Errorf("unused code: got %v", got)
	}
	if got := errorconv.FromStatus(status.Error(codes.Canceled, "x")); sdk.CodeOf(got) != sdk.Aborted {
		t.Errorf("canceled: got %v", got)
	}
}

func TestLongMessagesAreCutOff(t *testing.T) {
	t.Parallel()
	long := "x" + strings.Repeat("é", 1<<20)
	for _, err := range []error{sdk.Errorf(sdk.NotFound, "%s", long), status.Error(codes.NotFound, long)} {
		s := status.Convert(errorconv.ToStatus(err))
		if text := s.Message(); s.Code() != codes.NotFound || text != long[:64<<10-1]+"..." {
			t.Errorf("got %s with %d bytes: %.20q", s.Code(), len(text), text)
		}
	}
}
