package main

import (
	"math/rand/v2"
	"os"
	"slices"
	"sort"
	"time"
)

type packet struct {
	id  uint32
	due time.Time
}

// varied returns a random time that differs from delay by at most jitter. Packets may overtake each other, as in netem.
func varied(delay, jitter time.Duration) time.Duration {
	return delay - jitter + rand.N(2*jitter+1)
}

// release accepts each packet when it is due. At the end it accepts all at once, since the kernel would drop them.
func release(arrivals <-chan packet, end <-chan os.Signal, accept func(uint32)) {
	var waiting []packet
	timer := time.NewTimer(time.Hour)
	for {
		select {
		case one := <-arrivals:
			place := sort.Search(len(waiting), func(i int) bool { return waiting[i].due.After(one.due) })
			waiting = slices.Insert(waiting, place, one)
		case <-timer.C:
		case <-end:
			for _, one := range waiting {
				accept(one.id)
			}
			for len(arrivals) > 0 {
				accept((<-arrivals).id)
			}
			return
		}
		for len(waiting) > 0 && !waiting[0].due.After(time.Now()) {
			accept(waiting[0].id)
			waiting = waiting[1:]
		}
		if len(waiting) > 0 {
			timer.Reset(time.Until(waiting[0].due))
		}
	}
}
