// franz-go's producer. tests/compat/events/sender.ts describes the arguments, the input and the output.
package main

import (
	"bufio"
	"context"
	"fmt"
	"log"
	"os"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

func main() {
	options := []kgo.Opt{kgo.SeedBrokers(strings.Split(os.Args[1], ",")...), kgo.DefaultProduceTopic(os.Args[2])}
	// The other clients ask for this by default.
	options = append(options, kgo.AllowAutoTopicCreation())
	if len(os.Args) > 4 {
		age, _ := time.ParseDuration(os.Args[4] + "ms")
		options = append(options, kgo.MetadataMinAge(age), kgo.MetadataMaxAge(age))
	}
	client, err := kgo.NewClient(options...)
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println("ready")
	input := bufio.NewScanner(os.Stdin)
	input.Split(bufio.ScanWords)
	for input.Scan() {
		key, value, _ := strings.Cut(input.Text(), "=")
		client.Produce(context.Background(), kgo.KeyStringRecord(key, value), func(_ *kgo.Record, err error) {
			if err == nil {
				fmt.Println(key, "ok")
			} else {
				fmt.Println(key, err)
			}
		})
	}
}
