package main

import (
	"errors"
	"net"
	"strconv"
	"sync"
	"time"

	"github.com/rabbitmq/rabbitmq-stream-go-client/pkg/amqp"
	rabbit "github.com/rabbitmq/rabbitmq-stream-go-client/pkg/stream"
)

// The number of records per log entry, which is RabbitMQ's equivalent of a batch.
const entryRecords = 100

type rabbitStream struct {
	environment *rabbit.Environment
	name        string
	// The producer for unbatched records.
	producer *rabbit.Producer
	// Maps each unacknowledged record to its sender's channel.
	senders *sync.Map
}

func openRabbit(address, name string) (stream, error) {
	host, port, err := net.SplitHostPort(address)
	if err != nil {
		return nil, err
	}
	number, _ := strconv.Atoi(port)
	environment, err := rabbit.NewEnvironment(rabbit.NewEnvironmentOptions().SetHost(host).SetPort(number))
	if err != nil {
		return nil, err
	}
	err = environment.DeclareStream(name, rabbit.NewStreamOptions())
	if err != nil && !errors.Is(err, rabbit.StreamAlreadyExists) {
		return nil, err
	}
	producer, err := environment.NewProducer(name, rabbit.NewProducerOptions())
	if err != nil {
		return nil, err
	}
	opened := rabbitStream{environment, name, producer, &sync.Map{}}
	go opened.acknowledge(producer.NotifyPublishConfirmation())
	return opened, nil
}

func (s rabbitStream) acknowledge(confirmed rabbit.ChannelPublishConfirm) {
	for statuses := range confirmed {
		for _, status := range statuses {
			if sender, ok := s.senders.LoadAndDelete(status.GetMessage()); ok {
				sender.(chan error) <- status.GetError()
			}
		}
	}
}

func (s rabbitStream) write(value []byte, until time.Time) (int, error) {
	options := rabbit.NewProducerOptions().SetSubEntrySize(entryRecords)
	producer, err := s.environment.NewProducer(s.name, options)
	if err != nil {
		return 0, err
	}
	confirmed := producer.NotifyPublishConfirmation()
	inFlight := make(chan struct{}, inFlightMax)
	acknowledged := 0
	var failure error
	go func() {
		for statuses := range confirmed {
			for _, status := range statuses {
				if status.IsConfirmed() {
					acknowledged++
				} else {
					failure = status.GetError()
				}
				<-inFlight
			}
		}
	}()
	for time.Now().Before(until) {
		inFlight <- struct{}{}
		if err := producer.Send(amqp.NewMessage(value)); err != nil {
			return acknowledged, err
		}
	}
	// The channel is full again only when nothing is in flight.
	for range inFlightMax {
		inFlight <- struct{}{}
	}
	return acknowledged, failure
}

func (s rabbitStream) send(value []byte) error {
	message, done := amqp.NewMessage(value), make(chan error, 1)
	s.senders.Store(message, done)
	if err := s.producer.Send(message); err != nil {
		return err
	}
	return <-done
}

func (s rabbitStream) read(records int) error {
	all := make(chan struct{})
	count := 0
	handle := func(rabbit.ConsumerContext, *amqp.Message) {
		if count++; count == records {
			close(all)
		}
	}
	options := rabbit.NewConsumerOptions().SetOffset(rabbit.OffsetSpecification{}.First())
	_, err := s.environment.NewConsumer(s.name, handle, options)
	if err == nil {
		<-all
	}
	return err
}
