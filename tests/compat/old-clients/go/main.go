// Runs one step with sarama, kafka-go, or the requests of Terraform's Kafka provider: LIBRARY STEP BOOTSTRAP TOPIC.
// The libraries keep their defaults, except that consumers start at the oldest record.
package main

import (
	"context"
	"fmt"
	"os"
	"slices"

	"github.com/Shopify/sarama"
	"github.com/segmentio/kafka-go"
)

const records = 10

func main() {
	library, step, bootstrap, topic := os.Args[1], os.Args[2], os.Args[3], os.Args[4]
	map[string]func(string, string){
		"sarama produce":   saramaProduce,
		"sarama consume":   saramaConsume,
		"sarama admin":     saramaAdmin,
		"kafka-go produce": kafkaGoProduce,
		"kafka-go consume": kafkaGoConsume,
		"kafka-go admin":   kafkaGoAdmin,
		"terraform admin":  terraformAdmin,
	}[library+" "+step](bootstrap, topic)
}

func check(err error) {
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

func must[T any](value T, err error) T {
	check(err)
	return value
}

func saramaProduce(bootstrap, topic string) {
	config := sarama.NewConfig()
	config.Producer.Return.Successes = true
	producer := must(sarama.NewSyncProducer([]string{bootstrap}, config))
	for range records {
		_, _, err := producer.SendMessage(&sarama.ProducerMessage{Topic: topic, Value: sarama.StringEncoder("v")})
		check(err)
	}
	check(producer.Close())
}

type handler struct{ stop func() }

func (handler) Setup(sarama.ConsumerGroupSession) error   { return nil }
func (handler) Cleanup(sarama.ConsumerGroupSession) error { return nil }
func (h handler) ConsumeClaim(session sarama.ConsumerGroupSession, claim sarama.ConsumerGroupClaim) error {
	for message := range claim.Messages() {
		session.MarkMessage(message, "")
		if message.Offset == records-1 {
			fmt.Println("consumed")
			h.stop()
		}
	}
	return nil
}

func saramaConsume(bootstrap, topic string) {
	config := sarama.NewConfig()
	config.Consumer.Offsets.Initial = sarama.OffsetOldest
	group := must(sarama.NewConsumerGroup([]string{bootstrap}, topic, config))
	running, stop := context.WithCancel(context.Background())
	check(group.Consume(running, []string{topic}, handler{stop}))
	check(group.Close())
}

func saramaAdmin(bootstrap, topic string) {
	admin := must(sarama.NewClusterAdmin([]string{bootstrap}, sarama.NewConfig()))
	check(admin.CreateTopic(topic+"-new", &sarama.TopicDetail{NumPartitions: 1, ReplicationFactor: 1}, false))
	if _, ok := must(admin.ListTopics())[topic]; !ok {
		check(fmt.Errorf("%s is not listed", topic))
	}
	must(admin.DescribeConfig(sarama.ConfigResource{Type: sarama.TopicResource, Name: topic}))
	check(admin.DeleteTopic(topic + "-new"))
}

func kafkaGoProduce(bootstrap, topic string) {
	writer := &kafka.Writer{Addr: kafka.TCP(bootstrap), Topic: topic}
	check(writer.WriteMessages(context.Background(), slices.Repeat([]kafka.Message{{Value: []byte("v")}}, records)...))
	check(writer.Close())
}

func kafkaGoConsume(bootstrap, topic string) {
	reader := kafka.NewReader(kafka.ReaderConfig{Brokers: []string{bootstrap}, GroupID: topic, Topic: topic})
	for range records {
		must(reader.ReadMessage(context.Background()))
	}
	fmt.Println("consumed")
}

func kafkaGoAdmin(bootstrap, topic string) {
	connection := must(kafka.Dial("tcp", bootstrap))
	check(connection.CreateTopics(kafka.TopicConfig{Topic: topic + "-new", NumPartitions: 1, ReplicationFactor: 1}))
	must(connection.ReadPartitions(topic))
	check(connection.DeleteTopics(topic + "-new"))
}

// The provider builds its requests with sarama, and its earlier releases leave their versions at 0. It replaces all of a topic's settings
// at once, and its plan is empty if the settings that are no defaults equal the definition.
func terraformAdmin(bootstrap, topic string) {
	broker := sarama.NewBroker(bootstrap)
	config := sarama.NewConfig()
	config.Version = sarama.V2_1_0_0
	check(broker.Open(config))
	detail := map[string]*sarama.TopicDetail{topic + "-new": {NumPartitions: 1, ReplicationFactor: 1}}
	created := must(broker.CreateTopics(&sarama.CreateTopicsRequest{TopicDetails: detail, Timeout: 30e9}))
	if code := created.TopicErrors[topic+"-new"].Err; code != sarama.ErrNoError {
		check(code)
	}
	day := "86400000"
	resource := &sarama.AlterConfigsResource{Type: sarama.TopicResource, Name: topic, ConfigEntries: map[string]*string{"retention.ms": &day}}
	must(broker.AlterConfigs(&sarama.AlterConfigsRequest{Resources: []*sarama.AlterConfigsResource{resource}}))
	described := must(broker.DescribeConfigs(&sarama.DescribeConfigsRequest{
		Version:   1,
		Resources: []*sarama.ConfigResource{{Type: sarama.TopicResource, Name: topic}},
	}))
	var own []string
	for _, entry := range described.Resources[0].Configs {
		if entry.Source == sarama.SourceTopic {
			own = append(own, entry.Name)
		}
	}
	if !slices.Equal(own, []string{"retention.ms"}) {
		check(fmt.Errorf("the plan is not empty: the topic has %v", own))
	}
	must(broker.DeleteTopics(&sarama.DeleteTopicsRequest{Topics: []string{topic + "-new"}, Timeout: 30e9}))
}
