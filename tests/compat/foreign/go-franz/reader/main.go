// franz-go's consumer or copier. tests/compat/events/reader.ts describes the arguments and the output.
package main

import (
	"context"
	"fmt"
	"log"
	"os"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

var ctx = context.Background()

func main() {
	options := []kgo.Opt{kgo.SeedBrokers(strings.Split(os.Args[1], ",")...), kgo.ConsumeTopics(os.Args[2]), kgo.ConsumerGroup(os.Args[3])}
	if age, err := time.ParseDuration(os.Args[4] + "ms"); err == nil {
		options = append(options, kgo.MetadataMinAge(age), kgo.MetadataMaxAge(age))
	}
	if len(os.Args) > 5 {
		runCopier(append(options, kgo.DefaultProduceTopic(os.Args[5]), kgo.TransactionalID(os.Args[6])))
	} else {
		runConsumer(append(options, kgo.DisableAutoCommit(), kgo.BlockRebalanceOnPoll()))
	}
}

func runConsumer(options []kgo.Opt) {
	client, err := kgo.NewClient(options...)
	check(err)
	for {
		fetches := client.PollFetches(ctx)
		keys := read(fetches)
		if err := client.CommitRecords(ctx, fetches.Records()...); err != nil {
			fmt.Println("failed", err)
		} else {
			fmt.Println("committed", strings.Join(keys, " "))
		}
		client.AllowRebalance()
	}
}

func runCopier(options []kgo.Opt) {
	session, err := kgo.NewGroupTransactSession(options...)
	check(err)
	for {
		keys := read(session.PollFetches(ctx))
		check(session.Begin())
		var records []*kgo.Record
		for _, key := range keys {
			records = append(records, kgo.KeyStringRecord(key, key))
		}
		failure := session.ProduceSync(ctx, records...).FirstErr()
		// After a rebalance, the session aborts and rewinds by itself, without an error.
		isCommitted, err := session.End(ctx, failure == nil)
		check(err)
		if isCommitted {
			fmt.Println("committed", strings.Join(keys, " "))
		} else if failure != nil {
			fmt.Println("failed", failure)
		}
	}
}

func read(fetches kgo.Fetches) (keys []string) {
	fetches.EachError(func(_ string, _ int32, err error) { fmt.Println("failed", err) })
	fetches.EachRecord(func(record *kgo.Record) { keys = append(keys, string(record.Key)) })
	fmt.Println("read", strings.Join(keys, " "))
	return keys
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}
