// sarama's consumer or copier. tests/compat/events/reader.ts describes the arguments and the output.
package main

import (
	"context"
	"fmt"
	"log"
	"os"
	"strings"
	"sync"
	"time"

	"github.com/IBM/sarama"
)

var brokers, source, group = strings.Split(os.Args[1], ","), os.Args[2], os.Args[3]

// The lock lets one partition commit at a time.
type handler struct {
	sync.Mutex
	admin    sarama.ClusterAdmin
	producer sarama.SyncProducer
}

func main() {
	config := sarama.NewConfig()
	config.Consumer.Offsets.Initial = sarama.OffsetOldest
	config.Consumer.Offsets.AutoCommit.Enable = false
	if age, err := time.ParseDuration(os.Args[4] + "ms"); err == nil {
		config.Metadata.RefreshFrequency = age
	}
	consumer, err := sarama.NewConsumerGroup(brokers, group, config)
	check(err)
	var h handler
	if len(os.Args) > 5 {
		h.producer, err = sarama.NewSyncProducer(brokers, transactional(os.Args[6]))
	} else {
		h.admin, err = sarama.NewClusterAdmin(brokers, sarama.NewConfig())
	}
	check(err)
	for {
		if err := consumer.Consume(context.Background(), []string{source}, &h); err != nil {
			fmt.Println("failed", err)
			time.Sleep(time.Second)
		}
	}
}

func transactional(id string) *sarama.Config {
	config := sarama.NewConfig()
	config.Producer.Return.Successes = true
	config.Producer.Idempotent = true
	config.Producer.RequiredAcks = sarama.WaitForAll
	config.Producer.Transaction.ID = id
	config.Net.MaxOpenRequests = 1
	return config
}

func (*handler) Setup(sarama.ConsumerGroupSession) error   { return nil }
func (*handler) Cleanup(sarama.ConsumerGroupSession) error { return nil }

func (h *handler) ConsumeClaim(session sarama.ConsumerGroupSession, claim sarama.ConsumerGroupClaim) error {
	for message := range claim.Messages() {
		h.Lock()
		fmt.Println("read", string(message.Key))
		if h.producer == nil {
			h.commit(session, message)
		} else {
			h.copy(message)
		}
		h.Unlock()
	}
	return nil
}

// Commit has no result, so the offset is read back.
func (h *handler) commit(session sarama.ConsumerGroupSession, message *sarama.ConsumerMessage) {
	session.MarkMessage(message, "")
	session.Commit()
	offsets, err := h.admin.ListConsumerGroupOffsets(group, map[string][]int32{source: {message.Partition}})
	if err != nil {
		return
	}
	if block := offsets.GetBlock(source, message.Partition); block != nil && block.Offset > message.Offset {
		fmt.Println("committed", string(message.Key))
	}
}

func (h *handler) copy(message *sarama.ConsumerMessage) {
	for err := h.transact(message); err != nil; err = h.transact(message) {
		fmt.Println("failed", err)
		time.Sleep(time.Second)
		check(h.producer.AbortTxn())
	}
	fmt.Println("committed", string(message.Key))
}

func (h *handler) transact(message *sarama.ConsumerMessage) error {
	check(h.producer.BeginTxn())
	key := sarama.ByteEncoder(message.Key)
	if _, _, err := h.producer.SendMessage(&sarama.ProducerMessage{Topic: os.Args[5], Key: key, Value: key}); err != nil {
		return err
	}
	if err := h.producer.AddMessageToTxn(message, group, nil); err != nil {
		return err
	}
	for {
		err := h.producer.CommitTxn()
		if err == nil || h.producer.TxnStatus()&sarama.ProducerTxnFlagInError != 0 {
			return err
		}
		fmt.Println("failed", err)
		time.Sleep(time.Second)
	}
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}
