package leader

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"

	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"

	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/sdk/mesos/v1/master"
)

// EachAgent makes the call GET_AGENTS, and passes each agent to visit as it arrives. It returns the agents that haven't reconnected
// since a failover. Unlike Operator, it never holds the whole response, whose size depends on the tasks and offers of all tenants.
// After an error, visit may have seen only some of the agents.
func (c *Client) EachAgent(ctx context.Context, visit func(*master.Response_GetAgents_Agent)) (recovered []*mesos.AgentInfo, _ error) {
	req, err := Post("/api/v1", &master.Call{Type: master.Call_GET_AGENTS.Enum()})
	if err != nil {
		return nil, err
	}
	resp, err := c.Do(ctx, req)
	if err != nil {
		return nil, err
	}
	if resp.StatusCode/100 != 2 {
		_, err := Read(resp)
		return nil, err
	}
	defer drain(resp)
	if recovered, err = decodeAgents(resp.Body, visit); err != nil {
		return nil, fmt.Errorf("read response from %s: %w", resp.Request.URL.Host, err)
	}
	return recovered, nil
}

func decodeAgents(response io.Reader, visit func(*master.Response_GetAgents_Agent)) (recovered []*mesos.AgentInfo, err error) {
	const getAgentsField, agentsField, recoveredField = 10, 1, 2
	var data bytes.Buffer
	decode := func(from io.Reader, m proto.Message) error {
		data.Reset()
		_, err := data.ReadFrom(from)
		return cmp.Or(err, proto.Unmarshal(data.Bytes(), m))
	}
	entry := func(number protowire.Number, value io.Reader) error {
		switch number {
		case agentsField:
			agent := &master.Response_GetAgents_Agent{}
			if err := decode(value, agent); err != nil {
				return err
			}
			visit(agent)
		case recoveredField:
			recovered = append(recovered, &mesos.AgentInfo{})
			return decode(value, recovered[len(recovered)-1])
		}
		return nil
	}
	err = eachField(response, func(number protowire.Number, value io.Reader) error {
		if number != getAgentsField {
			return nil
		}
		return eachField(value, entry)
	})
	return recovered, err
}

// eachField reads a message, and passes its length-delimited fields to visit. It skips the others, and what visit doesn't read.
func eachField(message io.Reader, visit func(protowire.Number, io.Reader) error) error {
	for r := bufio.NewReader(message); ; {
		tag, err := binary.ReadUvarint(r)
		if errors.Is(err, io.EOF) {
			return nil
		} else if err != nil {
			return err
		}
		number, kind := protowire.DecodeTag(tag)
		size, err := valueSize(r, kind)
		value := &io.LimitedReader{R: r, N: size}
		if err == nil && kind == protowire.BytesType {
			err = visit(number, value)
		}
		if err == nil {
			_, err = io.CopyN(io.Discard, value, value.N)
		}
		if err != nil {
			return fmt.Errorf("field %d: %w", number, err)
		}
	}
}

// valueSize reads the varint that follows a tag, if there is one, and returns how many bytes of the field are left.
func valueSize(r io.ByteReader, kind protowire.Type) (int64, error) {
	switch kind {
	case protowire.Fixed32Type:
		return 4, nil
	case protowire.Fixed64Type:
		return 8, nil
	case protowire.VarintType:
		_, err := binary.ReadUvarint(r)
		return 0, err
	case protowire.BytesType:
		size, err := binary.ReadUvarint(r)
		if size > MaxAnswer {
			return 0, errors.New("too large")
		}
		return int64(size), err
	default:
		return 0, errors.New("unknown wire type")
	}
}
