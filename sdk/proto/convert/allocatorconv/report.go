package allocatorconv

import (
	"github.com/mezzo-cluster/mezzo/sdk/allocator"
	"github.com/mezzo-cluster/mezzo/sdk/proto/convert"
	allocatorv1 "github.com/mezzo-cluster/mezzo/sdk/proto/mezzo/allocator/v1"
)

// SharesToProto encodes the shares of roles.
func SharesToProto(shares []allocator.Share) *allocatorv1.SharesResponse {
	return &allocatorv1.SharesResponse{Shares: convert.List(shares, func(s allocator.Share) *allocatorv1.Share {
		return &allocatorv1.Share{
			Role: s.Role, Fair: s.Fair, Lendable: s.Lendable, Lent: s.Lent, Borrowed: s.Borrowed, Borrow: s.Borrow,
			HeldBack: s.HeldBack, Borrowable: s.Borrowable,
			Waiters: convert.List(s.Waiters, waiterToProto),
		}
	})}
}

// SharesFromProto decodes the shares of roles.
func SharesFromProto(p *allocatorv1.SharesResponse) []allocator.Share {
	return convert.List(p.GetShares(), func(s *allocatorv1.Share) allocator.Share {
		return allocator.Share{
			Role: s.GetRole(), Fair: s.GetFair(), Lendable: s.GetLendable(), Lent: s.GetLent(), Borrowed: s.GetBorrowed(), Borrow: s.GetBorrow(),
			HeldBack: s.GetHeldBack(), Borrowable: s.GetBorrowable(),
			Waiters: convert.List(s.GetWaiters(), waiterFromProto),
		}
	})
}

func waiterToProto(w allocator.Waiter) *allocatorv1.Waiter {
	return &allocatorv1.Waiter{
		FrameworkId: w.Framework, Since: convert.TimeToProto(w.Since), Wants: w.Wants, Kept: w.Kept,
		Code: string(w.Code), Text: w.Text, Until: convert.TimeToProto(w.Until),
	}
}

func waiterFromProto(p *allocatorv1.Waiter) allocator.Waiter {
	return allocator.Waiter{
		Framework: p.GetFrameworkId(), Since: convert.TimeFromProto(p.GetSince()), Wants: p.GetWants(), Kept: p.GetKept(),
		Code: allocator.ReasonCode(p.GetCode()), Text: p.GetText(), Until: convert.TimeFromProto(p.GetUntil()),
	}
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

// UsageToProto encodes usage.
func UsageToProto(u allocator.Usage) *allocatorv1.UsageResponse {
	return &allocatorv1.UsageResponse{
		Since: convert.TimeToProto(u.Since), Until: convert.TimeToProto(u.Until), Prices: u.Prices, Currency: u.Currency,
		Records: convert.List(u.Records, func(r allocator.UsageRecord) *allocatorv1.UsageRecord {
			return &allocatorv1.UsageRecord{
				Start: convert.TimeToProto(r.Start), End: convert.TimeToProto(r.End), Role: r.Role, Principal: r.Principal, Framework: r.Framework, Hours: r.Hours,
			}
		}),
	}
}

// UsageFromProto decodes usage.
func UsageFromProto(p *allocatorv1.UsageResponse) allocator.Usage {
	return allocator.Usage{
		Since: convert.TimeFromProto(p.GetSince()), Until: convert.TimeFromProto(p.GetUntil()), Prices: p.GetPrices(), Currency: p.GetCurrency(),
		Records: convert.List(p.GetRecords(), func(r *allocatorv1.UsageRecord) allocator.UsageRecord {
			return allocator.UsageRecord{
				Start: convert.TimeFromProto(r.GetStart()), End: convert.TimeFromProto(r.GetEnd()),
				Role: r.GetRole(), Principal: r.GetPrincipal(), Framework: r.GetFramework(), Hours: r.GetHours(),
			}
		}),
	}
}
