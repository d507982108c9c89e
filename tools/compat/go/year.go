// The year's drivers for franz-go and Sarama. year/drivers/driver.ts describes the protocol.
package main

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"log"
	"os"
	"slices"
	"strings"

	"github.com/IBM/sarama"
	"github.com/twmb/franz-go/pkg/kgo"
)

func runYear(client, role string, brokers []string, name string, rest []string) {
	switch client + " " + role {
	case "franz-go produce":
		franzProduce(brokers, name)
	case "franz-go consume":
		franzConsume(brokers, name, rest)
	case "sarama produce":
		saramaProduce(brokers, name, slices.Contains(rest, "idempotent"))
	case "sarama consume":
		saramaConsume(brokers, name, rest)
	}
}

func orExit[T any](value T, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return value
}

func eachMessage(send func(topic, key, value string)) {
	words := bufio.NewScanner(os.Stdin)
	words.Split(bufio.ScanWords)
	for words.Scan() {
		parts := strings.Split(words.Text(), ":")
		send(parts[0], parts[1], parts[2])
	}
}

func reportSend(value any, err error) {
	if err == nil {
		fmt.Println("acked", value)
	} else {
		fmt.Println("failed", value, err)
	}
}

func untilEndOfInput() context.Context {
	ctx, cancel := context.WithCancel(context.Background())
	go func() {
		io.Copy(io.Discard, os.Stdin)
		cancel()
	}()
	return ctx
}

func franzProduce(brokers []string, name string) {
	client := orExit(kgo.NewClient(kgo.SeedBrokers(brokers...), kgo.ClientID(name)))
	defer client.Close()
	eachMessage(func(topic, key, value string) {
		record := &kgo.Record{Topic: topic, Key: []byte(key), Value: []byte(value)}
		client.Produce(context.Background(), record, func(_ *kgo.Record, err error) { reportSend(value, err) })
	})
}

func franzConsume(brokers []string, name string, topics []string) {
	client := orExit(kgo.NewClient(kgo.SeedBrokers(brokers...), kgo.ClientID(name),
		kgo.ConsumerGroup(name), kgo.ConsumeTopics(topics...)))
	defer client.Close()
	for ctx := untilEndOfInput(); ctx.Err() == nil; {
		fetches := client.PollFetches(ctx)
		fetches.EachError(func(topic string, partition int32, err error) { log.Println(topic, partition, err) })
		fetches.EachRecord(func(record *kgo.Record) { fmt.Println("read", record.Topic, record.Partition, record.Offset) })
	}
}

func saramaProduce(brokers []string, name string, isIdempotent bool) {
	config := sarama.NewConfig()
	config.ClientID = name
	config.Producer.Return.Successes = true
	if isIdempotent {
		// Sarama rejects idempotence without the other two settings.
		config.Producer.Idempotent = true
		config.Producer.RequiredAcks = sarama.WaitForAll
		config.Net.MaxOpenRequests = 1
	}
	producer := orExit(sarama.NewAsyncProducer(brokers, config))
	defer producer.Close()
	go func() {
		for message := range producer.Successes() {
			reportSend(message.Value, nil)
		}
	}()
	go func() {
		for failure := range producer.Errors() {
			reportSend(failure.Msg.Value, failure.Err)
		}
	}()
	eachMessage(func(topic, key, value string) {
		producer.Input() <- &sarama.ProducerMessage{Topic: topic, Key: sarama.StringEncoder(key), Value: sarama.StringEncoder(value)}
	})
}

type saramaPrinter struct{}

func (saramaPrinter) Setup(sarama.ConsumerGroupSession) error   { return nil }
func (saramaPrinter) Cleanup(sarama.ConsumerGroupSession) error { return nil }
func (saramaPrinter) ConsumeClaim(session sarama.ConsumerGroupSession, claim sarama.ConsumerGroupClaim) error {
	for message := range claim.Messages() {
		fmt.Println("read", message.Topic, message.Partition, message.Offset)
		session.MarkMessage(message, "")
	}
	return nil
}

func saramaConsume(brokers []string, name string, topics []string) {
	config := sarama.NewConfig()
	config.ClientID = name
	group := orExit(sarama.NewConsumerGroup(brokers, name, config))
	defer group.Close()
	// Consume returns at the end of each session, and the application must call it again.
	for ctx := untilEndOfInput(); ctx.Err() == nil; {
		if err := group.Consume(ctx, topics, saramaPrinter{}); err != nil {
			log.Println(err)
		}
	}
}
