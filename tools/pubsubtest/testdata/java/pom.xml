<?xml version="1.0" encoding="UTF-8"?>
<!-- Only pins versions: run.sh copies the jars of each profile and runs Scenario.java from source. -->
<project xmlns="http://maven.apache.org/POM/4.0.0">
  <modelVersion>4.0.0</modelVersion>
  <groupId>tapedeck</groupId>
  <artifactId>pubsubtest</artifactId>
  <version>0</version>
  <profiles>
    <profile>
      <id>client</id>
      <dependencies>
        <dependency>
          <groupId>com.google.cloud</groupId>
          <artifactId>google-cloud-pubsub</artifactId>
          <version>1.164.0</version>
        </dependency>
      </dependencies>
    </profile>
    <profile>
      <id>lint</id>
      <dependencies>
        <dependency>
          <groupId>com.puppycrawl.tools</groupId>
          <artifactId>checkstyle</artifactId>
          <version>14.6.0</version>
        </dependency>
      </dependencies>
    </profile>
  </profiles>
</project>
