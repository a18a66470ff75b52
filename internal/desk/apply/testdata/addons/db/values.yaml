host: first
name: db.example.com
adminPassword: changeme
