package main

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

type kafkaStream struct {
	client *kgo.Client
	seed   string
	topic  string
}

// The topic must exist. Compression is disabled, because the other clients do not compress.
func openKafka(address, name string) (stream, error) {
	client, err := kgo.NewClient(kgo.SeedBrokers(address), kgo.DefaultProduceTopic(name),
		kgo.ProducerBatchCompression(kgo.NoCompression()), kgo.MaxBufferedRecords(inFlightMax), kgo.ProducerLinger(0))
	return kafkaStream{client, address, name}, err
}

func (s kafkaStream) write(value []byte, until time.Time) (int, error) {
	var acknowledged atomic.Int64
	var failure atomic.Value
	for time.Now().Before(until) && failure.Load() == nil {
		s.client.Produce(context.Background(), &kgo.Record{Value: value}, func(_ *kgo.Record, err error) {
			if err != nil {
				failure.Store(err)
			} else {
				acknowledged.Add(1)
			}
		})
	}
	err := s.client.Flush(context.Background())
	if failed, ok := failure.Load().(error); ok {
		err = failed
	}
	return int(acknowledged.Load()), err
}

func (s kafkaStream) send(value []byte) error {
	return s.client.ProduceSync(context.Background(), &kgo.Record{Value: value}).FirstErr()
}

func (s kafkaStream) read(records int) error {
	consumer, err := kgo.NewClient(kgo.SeedBrokers(s.seed), kgo.ConsumeTopics(s.topic),
		kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()))
	for count := 0; err == nil && count < records; {
		fetches := consumer.PollFetches(context.Background())
		count += fetches.NumRecords()
		err = fetches.Err()
	}
	return err
}
