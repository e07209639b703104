// Package errorconv converts the errors of package sdk to gRPC statuses and back. Both ends of a plugin's
// connection use it.
package errorconv

import (
	"errors"
	"strings"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/mezzo-cluster/mezzo/sdk"
)

var toGRPC = map[sdk.Code]codes.Code{
	sdk.Unknown:            codes.Unknown,
	sdk.InvalidArgument:    codes.InvalidArgument,
	sdk.FailedPrecondition: codes.FailedPrecondition,
	sdk.NotFound:           codes.NotFound,
	sdk.Unavailable:        codes.Unavailable,
	sdk.DeadlineExceeded:   codes.DeadlineExceeded,
	sdk.Aborted:            codes.Aborted,
	sdk.ResourceExhausted:  codes.ResourceExhausted,
	sdk.Unimplemented:      codes.Unimplemented,
}

// maxMessage limits an error message, in bytes. Errors often quote what a tenant has sent, and both ends of the connection need many
// times a message's size in memory.
const maxMessage = 64 << 10

// ToStatus converts err to a gRPC status error. It returns nil for nil. Errors that already have a status
// keep it. Very long messages are cut off.
func ToStatus(err error) error {
	if err == nil {
		return nil
	}
	s := status.New(toGRPC[sdk.CodeOf(err)], err.Error())
	if own, ok := err.(interface{ GRPCStatus() *status.Status }); ok {
		s = own.GRPCStatus()
	}
	if text := s.Message(); len(text) > maxMessage {
		return status.Error(s.Code(), strings.ToValidUTF8(text[:maxMessage], "")+"...")
	}
	return s.Err()
}

// FromStatus converts a gRPC status error to an *sdk.Error. It returns nil for nil. Codes that the SDK
// doesn't use become sdk.Unknown, with the code's name in the message.
func FromStatus(err error) error {
	if err == nil {
		return nil
	}
	s := status.Convert(err)
	for code, grpcCode := range toGRPC {
		if grpcCode == s.Code() {
			return &sdk.Error{Code: code, Err: errors.New(s.Message())}
		}
	}
	if s.Code() == codes.Canceled {
		return &sdk.Error{Code: sdk.Aborted, Err: errors.New(s.Message())}
	}
	return sdk.Errorf(sdk.Unknown, "%s: %s", s.Code(), s.Message())
}
