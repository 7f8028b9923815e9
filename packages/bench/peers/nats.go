package main

import (
	"time"

	"github.com/nats-io/nats.go"
)

// How long a write may wait for an acknowledgement that frees its place. The default of 200 ms is too short with fsync.
const stallMax = 30 * time.Second

type natsStream struct {
	jetStream nats.JetStreamContext
	subject   string
}

func openNats(address, name string) (stream, error) {
	connection, err := nats.Connect("nats://" + address)
	if err != nil {
		return nil, err
	}
	jetStream, err := connection.JetStream(nats.PublishAsyncMaxPending(inFlightMax))
	if err != nil {
		return nil, err
	}
	_, err = jetStream.AddStream(&nats.StreamConfig{Name: name, Subjects: []string{name}, Storage: nats.FileStorage})
	return natsStream{jetStream, name}, err
}

func (s natsStream) write(value []byte, until time.Time) (int, error) {
	count := 0
	var last nats.PubAckFuture
	for ; time.Now().Before(until); count++ {
		future, err := s.jetStream.PublishAsync(s.subject, value, nats.StallWait(stallMax))
		if err != nil {
			return count, err
		}
		last = future
	}
	<-s.jetStream.PublishAsyncComplete()
	select {
	case acknowledged := <-last.Ok():
		// The stream holds nothing else, so its sequence number is the record count.
		return int(acknowledged.Sequence), nil
	case err := <-last.Err():
		return count, err
	}
}

func (s natsStream) send(value []byte) error {
	_, err := s.jetStream.Publish(s.subject, value)
	return err
}

func (s natsStream) read(records int) error {
	all := make(chan struct{})
	count := 0
	_, err := s.jetStream.Subscribe(s.subject, func(*nats.Msg) {
		if count++; count == records {
			close(all)
		}
	}, nats.OrderedConsumer())
	if err == nil {
		<-all
	}
	return err
}
