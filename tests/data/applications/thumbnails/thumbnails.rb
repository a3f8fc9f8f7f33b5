# A worker that takes jobs from Redis. Each takes half a second.
require 'redis'

leaving = false
working = false
trap('TERM') { working && ENV['ON_SIGTERM'] == 'exit' ? exit!(0) : leaving = true }
queue = Redis.new(host: 'redis')
queue.ping
File.write('/tmp/ready', '')
until leaving
  _, job = queue.blpop('jobs', timeout: 1)
  next unless job

  working = true
  sleep 0.5
  queue.rpush(job, 'done')
  working = false
end
