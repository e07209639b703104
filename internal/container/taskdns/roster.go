package taskdns

import (
	"bytes"
	"encoding/binary"
	"hash/crc32"
	"net/netip"
	"strconv"
	"time"

	"github.com/miekg/dns"
)

const (
	// MaxMembers is how many members fit in a TCP reply. Larger jobs have no Roster, so their instances' addresses don't fail over.
	MaxMembers = 4096
	// Hold is how long a scheduler waits for a change before it answers a Watch query.
	Hold = 4 * time.Second

	// Sizes in bytes. The team's and the job's names together must fit in one DNS name.
	memberSize, maxServiceName = 13, 255
)

// State says whether an instance's address should get new connections.
type State uint8

const (
	// Unready instances keep their own addresses, since their peers and monitors still need them.
	Unready State = iota
	// Ready instances can take over the addresses of others.
	Ready
	// Leaving instances are draining, stopping or out of reach. New connections should go elsewhere.
	Leaving
)

// Scope says which instances may take over an address. The scope depends on the DNS name that resolved to the address.
type Scope uint8

// The scopes, the widest first.
const (
	AnyIndex Scope = iota
	SameIndex
	// Nobody means that no other instance may take over the address.
	Nobody
)

// Member is an instance with an IPv4 address on the cluster network.
type Member struct {
	Address netip.Addr `json:"address"`
	// Instance is a checksum of the instance's ID. It tells apart instances that have had the same address.
	Instance uint32 `json:"instance"`
	Index    uint32 `json:"index"`
	State    State  `json:"-"`
}

// Service names a job in any team.
type Service struct {
	Team string `json:"team"`
	Job  string `json:"job"`
}

// Roster lists instances of one job. A reply to Watch has all instances. A reply to Follow has only those in its DNS answer.
type Roster struct {
	Service

	Scope   Scope
	Members []Member
}

// Record encodes the roster as a DNS NULL record: the team, the job, the scope and the members. Each name ends with a zero byte.
func (r Roster) Record() *dns.NULL {
	data := append([]byte(r.Team+"\x00"+r.Job+"\x00"), byte(r.Scope))
	for _, m := range r.Members {
		data = append(data, m.Address.AsSlice()...)
		data = binary.BigEndian.AppendUint32(data, m.Instance)
		data = binary.BigEndian.AppendUint32(data, m.Index)
		data = append(data, byte(m.State))
	}
	return &dns.NULL{Hdr: dns.RR_Header{Name: ".", Rrtype: dns.TypeNULL, Class: dns.ClassINET}, Data: string(data)}
}

// Tag identifies the content of a roster's record. It's the same on all schedulers.
func Tag(record *dns.NULL) string {
	return strconv.FormatUint(uint64(crc32.ChecksumIEEE([]byte(record.Data))), 16)
}

// RosterIn decodes a record. It reports false if the record isn't a roster, or has more than MaxMembers members.
func RosterIn(record dns.RR) (Roster, bool) {
	null, ok := record.(*dns.NULL)
	if !ok {
		return Roster{}, false
	}
	parts := bytes.SplitN([]byte(null.Data), []byte{0}, 3)
	if len(parts) != 3 || len(parts[0])+len(parts[1]) > maxServiceName || len(parts[2])%memberSize != 1 {
		return Roster{}, false
	}
	if len(parts[2])/memberSize > MaxMembers {
		return Roster{}, false
	}
	r := Roster{Service: Service{Team: string(parts[0]), Job: string(parts[1])}, Scope: Scope(parts[2][0])}
	for rest := parts[2][1:]; len(rest) > 0; rest = rest[memberSize:] {
		r.Members = append(r.Members, Member{
			Address:  netip.AddrFrom4([4]byte(rest)),
			Instance: binary.BigEndian.Uint32(rest[4:]),
			Index:    binary.BigEndian.Uint32(rest[8:]),
			State:    State(rest[12]),
		})
	}
	return r, true
}
