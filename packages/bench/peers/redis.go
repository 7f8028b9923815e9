package main

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/redis/rueidis"
)

// The number of commands that one goroutine pipelines. All goroutines together have inFlightMax commands in flight.
const pipelined = 500
const pageRecords = 1000

type redisStream struct {
	client rueidis.Client
	key    string
}

func openRedis(address, name string) (stream, error) {
	client, err := rueidis.NewClient(rueidis.ClientOption{InitAddress: []string{address}, DisableCache: true})
	return redisStream{client, name}, err
}

func (s redisStream) add(value []byte) rueidis.Completed {
	return s.client.B().Xadd().Key(s.key).Id("*").FieldValue().FieldValue("v", rueidis.BinaryString(value)).Build()
}

func (s redisStream) write(value []byte, until time.Time) (int, error) {
	var acknowledged atomic.Int64
	var failure atomic.Value
	var writing sync.WaitGroup
	for range inFlightMax / pipelined {
		writing.Go(func() {
			commands := make(rueidis.Commands, pipelined)
			for time.Now().Before(until) && failure.Load() == nil {
				for i := range commands {
					commands[i] = s.add(value)
				}
				for _, result := range s.client.DoMulti(context.Background(), commands...) {
					if err := result.Error(); err != nil {
						failure.Store(err)
						return
					}
				}
				acknowledged.Add(pipelined)
			}
		})
	}
	writing.Wait()
	err, _ := failure.Load().(error)
	return int(acknowledged.Load()), err
}

func (s redisStream) send(value []byte) error {
	return s.client.Do(context.Background(), s.add(value)).Error()
}

func (s redisStream) read(records int) error {
	after := "0"
	for count := 0; count < records; {
		page := s.client.B().Xread().Count(pageRecords).Streams().Key(s.key).Id(after).Build()
		streams, err := s.client.Do(context.Background(), page).AsXRead()
		if err != nil {
			return err
		}
		entries := streams[s.key]
		count += len(entries)
		after = entries[len(entries)-1].ID
	}
	return nil
}
