package allocatorconv

import (
	"github.com/mezzo-cluster/mezzo/sdk/allocator"
	"github.com/mezzo-cluster/mezzo/sdk/proto/convert"
	allocatorv1 "github.com/mezzo-cluster/mezzo/sdk/proto/mezzo/allocator/v1"
)

// SharesToProto encodes the shares of roles.
func SharesToProto(shares []allocator.Share) *allocatorv1.SharesResponse {
	return &allocatorv1.SharesResponse{Shares: convert.List(shares, shareToProto)}
}

// SharesFromProto decodes the shares of roles.
func SharesFromProto(p *allocatorv1.SharesResponse) []allocator.Share {
	return convert.List(p.GetShares(), shareFromProto)
}

// UsageRequestToProto encodes a request for usage. It leaves out the Now field.
func UsageRequestToProto(r allocator.UsageRequest) *allocatorv1.UsageRequest {
	return &allocatorv1.UsageRequest{Since: convert.TimeToProto(r.Since), Until: convert.TimeToProto(r.Until), Step: convert.DurationToProto(r.Step)}
}

// UsageRequestFromProto decodes a request for usage. The caller must set the Now field.
func UsageRequestFromProto(p *allocatorv1.UsageRequest) allocator.UsageRequest {
	return allocator.UsageRequest{
		Since: convert.TimeFromProto(p.GetSince()), Until: convert.TimeFromProto(p.GetUntil()), Step: convert.DurationFromProto(p.GetStep()),
	}
}
