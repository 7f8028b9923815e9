// sarama's producer. tests/compat/events/sender.ts describes the arguments, the input and the output.
package main

import (
	"bufio"
	"fmt"
	"log"
	"os"
	"strings"
	"time"

	"github.com/IBM/sarama"
)

func main() {
	config := sarama.NewConfig()
	config.Producer.Return.Successes = true
	if os.Args[3] == "idempotent" {
		config.Producer.Idempotent = true
		config.Producer.RequiredAcks = sarama.WaitForAll
		config.Net.MaxOpenRequests = 1
	}
	if len(os.Args) > 4 {
		config.Metadata.RefreshFrequency, _ = time.ParseDuration(os.Args[4] + "ms")
	}
	producer, err := sarama.NewAsyncProducer(strings.Split(os.Args[1], ","), config)
	if err != nil {
		log.Fatal(err)
	}
	go report(producer)
	fmt.Println("ready")
	input := bufio.NewScanner(os.Stdin)
	input.Split(bufio.ScanWords)
	for input.Scan() {
		key, value, _ := strings.Cut(input.Text(), "=")
		producer.Input() <- &sarama.ProducerMessage{Topic: os.Args[2], Key: sarama.StringEncoder(key), Value: sarama.StringEncoder(value)}
	}
}

func report(producer sarama.AsyncProducer) {
	for {
		select {
		case message := <-producer.Successes():
			fmt.Println(message.Key, "ok")
		case failure := <-producer.Errors():
			fmt.Println(failure.Msg.Key, failure.Err)
		}
	}
}
