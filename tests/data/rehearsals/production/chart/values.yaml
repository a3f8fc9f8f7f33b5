migration: echo migrated
lingers: false
