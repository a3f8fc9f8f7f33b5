package main

import (
	"os"
	"slices"
	"testing"
	"time"
)

func TestPacketsLeaveWhenTheyAreDueAndNoneIsLostAtTheEnd(t *testing.T) {
	arrivals, end, left := make(chan packet, 4), make(chan os.Signal, 1), make(chan uint32, 4)
	began := time.Now()
	for id, wait := range []time.Duration{time.Hour, 300 * time.Millisecond, 300 * time.Millisecond, 0} {
		arrivals <- packet{uint32(id), began.Add(wait)}
	}
	go release(arrivals, end, func(id uint32) { left <- id })
	got := []uint32{<-left, <-left, <-left}
	if took := time.Since(began); took < 300*time.Millisecond || len(left) > 0 {
		t.Errorf("a packet left too early: %v after %v, and %d more", got, took, len(left))
	}
	end <- os.Interrupt
	if got = append(got, <-left); !slices.Equal(got, []uint32{3, 1, 2, 0}) {
		t.Errorf("the order is %v", got)
	}
}

func TestJitterVariesTheDelayBothWays(t *testing.T) {
	var seen []time.Duration
	for range 1000 {
		seen = append(seen, varied(10, 2))
	}
	if low, high := slices.Min(seen), slices.Max(seen); low != 8 || high != 12 || varied(10, 0) != 10 {
		t.Errorf("delays from %d to %d", low, high)
	}
}
